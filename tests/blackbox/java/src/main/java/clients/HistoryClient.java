package clients;

import java.io.IOException;
import java.io.StringReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java client of tests/cluster/workload.py, which defines arguments and output. */
public final class HistoryClient {
    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("request.timeout.ms", args[4]);
        config.put("socket.connection.setup.timeout.ms", args[4]);
        config.put("socket.connection.setup.timeout.max.ms", args[4]);
        config.put("delivery.timeout.ms", "600000");
        config.put("max.block.ms", "600000");
        config.put("group.id", args[1]);
        config.put("client.rack", args[5]);
        config.put("enable.auto.commit", "false");
        config.put("auto.offset.reset", "earliest");
        config.put("session.timeout.ms", "10000");
        config.load(new StringReader(System.getenv().getOrDefault("TEST_JAVA_CONFIG", "")));
        new Thread(() -> read(config, args[1])).start();
        write(config, args[1], Integer.parseInt(args[2]), Long.parseLong(args[3]));
    }

    private static void write(Properties config, String topic, int partitions, long intervalMs)
            throws IOException, InterruptedException {
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (int number = 0; System.in.available() == 0; number++) {
                String name = topic + ":" + number;
                String value = name + ".".repeat(number * 37 % 1500);
                producer.send(new ProducerRecord<>(topic, number % partitions, null, value), (at, error) -> System.out.println(
                        error == null ? "acked " + at.partition() + " " + at.offset() + " " + name : "failed " + error));
                Thread.sleep(intervalMs);
            }
        }
        System.out.println("flushed");
    }

    private static void read(Properties config, String topic) {
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            records.forEach(one ->
                    System.out.println("read " + one.partition() + " " + one.offset() + " " + one.value().replace(".", "")));
            try {
                consumer.committed(records.partitions()).forEach((part, at) ->
                        System.out.println("committed " + part.partition() + " " + (at == null ? 0 : at.offset())));
                consumer.commitSync(records.nextOffsets());
                records.nextOffsets().forEach((part, at) -> System.out.println("committed " + part.partition() + " " + at.offset()));
                Thread.sleep(200);
            } catch (KafkaException | InterruptedException refused) {
                // The next commit covers these records.
            }
        }
    }
}
