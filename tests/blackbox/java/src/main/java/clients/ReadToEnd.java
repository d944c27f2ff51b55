package clients;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints "value@offset" of partition 0 until its position is the end. Arguments: bootstrap, topic. */
public final class ReadToEnd {
    public static void main(String[] args) {
        for (String isolation : List.of("read_uncommitted", "read_committed")) {
            Map<String, Object> config = Map.of("bootstrap.servers", args[0], "isolation.level", isolation, "fetch.max.wait.ms", 10);
            try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
                TopicPartition part = new TopicPartition(args[1], 0);
                consumer.assign(List.of(part));
                consumer.seekToBeginning(List.of(part));
                long end = consumer.endOffsets(List.of(part)).get(part);
                while (consumer.position(part) < end) {
                    consumer.poll(Duration.ofMillis(100)).forEach(record -> System.out.println(record.value() + "@" + record.offset()));
                }
            }
        }
    }
}
