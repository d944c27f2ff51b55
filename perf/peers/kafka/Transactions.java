import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The load of K1 in perf/kafka_figures.py. Each input line is a run: address, topic, producers, seconds. Each output line has the
 * transactions per second and their p99 in milliseconds. One JVM does all runs, so the client is equally warm for both brokers.
 */
public class Transactions {
    public static void main(String[] args) throws Exception {
        var input = new Scanner(System.in);
        while (input.hasNext()) {
            String address = input.next(), topic = input.next();
            int producers = input.nextInt(), seconds = input.nextInt();
            var tasks = new ArrayList<Callable<List<Long>>>();
            for (int number = 0; number < producers; number++) {
                String id = "producer-" + number;
                tasks.add(() -> transact(address, topic, id, seconds));
            }
            var pool = Executors.newFixedThreadPool(producers);
            var results = pool.invokeAll(tasks);
            pool.shutdown();
            var times = new ArrayList<Long>();
            for (var result : results) {
                times.addAll(result.get());
            }
            Collections.sort(times);
            System.out.println((double) times.size() / seconds + " " + times.get(times.size() * 99 / 100) / 1e6);
        }
    }

    /** Nanoseconds of each transaction but the first, which also finds the coordinators. */
    static List<Long> transact(String address, String topic, String id, int seconds) {
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "transactional.id", id, "group.id", id,
                // Kafka asks for retries while it completes the last transaction. The default of 100 ms would be all that is measured.
                "retry.backoff.ms", 1);
        var times = new ArrayList<Long>();
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
                var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            producer.initTransactions();
            for (long end = Long.MAX_VALUE, began; (began = System.nanoTime()) < end; ) {
                producer.beginTransaction();
                for (int record = 0; record < 10; record++) {
                    producer.send(new ProducerRecord<>(topic, record % 5, null, new byte[100]));
                }
                var offsets = Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(times.size()));
                producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                producer.commitTransaction();
                times.add(System.nanoTime() - began);
                end = Math.min(end, System.nanoTime() + seconds * 1_000_000_000L);
            }
        }
        return times.subList(1, times.size());
    }
}
