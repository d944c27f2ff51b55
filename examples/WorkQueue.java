import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A worker of a queue: java -cp 'libs/*' WorkQueue.java localhost:9092 invoices billing
 *
 * <p>Start as many as you like. They share the records, even those of one partition. Needs kafka-clients 4.2 or later.
 */
public class WorkQueue {
    /** Your work goes here. It can run twice for one record, so make it safe to repeat. */
    static void bill(long order) throws IOException {
        System.out.println("billed " + order);
    }

    static AcknowledgeType handle(String value) {
        try {
            bill(Long.parseLong(value));
            return AcknowledgeType.ACCEPT;
        } catch (NumberFormatException wrong) {
            return AcknowledgeType.REJECT; // No retry helps: the record becomes a dead letter.
        } catch (IOException passing) {
            return AcknowledgeType.RELEASE; // It comes back after the back-off.
        }
    }

    public static void main(String[] args) {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", args[0], "group.id", args[2], "share.acknowledgement.mode", "explicit");
        try (var worker = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            worker.subscribe(List.of(args[1]));
            while (true) {
                for (var record : worker.poll(Duration.ofSeconds(1))) {
                    worker.acknowledge(record, handle(record.value()));
                }
                worker.commitSync();
            }
        }
    }
}
