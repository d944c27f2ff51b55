import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * The workers of M1 and M4 in perf/queues.py. Each input line is a run: address, topic, group, records per poll, records in all. Each
 * output line has the accepted records per second. The first fifth is not timed, because the workers join meanwhile.
 */
public class Queues {
    static final int WORKERS = 8;

    public static void main(String[] args) throws Exception {
        var input = new Scanner(System.in);
        while (input.hasNext()) {
            String address = input.next(), topic = input.next(), group = input.next();
            int atOnce = input.nextInt(), total = input.nextInt();
            Map<String, Object> settings = Map.of("bootstrap.servers", address, "group.id", group, "max.poll.records", atOnce,
                "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit");
            AtomicLong accepted = new AtomicLong(), began = new AtomicLong(), ended = new AtomicLong(), untimed = new AtomicLong();
            var tasks = new ArrayList<Callable<Void>>();
            for (int number = 0; number < WORKERS; number++) {
                tasks.add(() -> {
                    try (var worker = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                        worker.subscribe(List.of(topic));
                        while (accepted.get() < total) {
                            long count = accepted.addAndGet(work(worker));
                            if (count >= total / 5 && began.compareAndSet(0, System.nanoTime())) {
                                untimed.set(count);
                            }
                        }
                        ended.compareAndSet(0, System.nanoTime());
                    }
                    return null;
                });
            }
            var threads = Executors.newFixedThreadPool(WORKERS);
            try {
                for (var result : threads.invokeAll(tasks)) {
                    result.get();
                }
            } finally {
                threads.shutdown();
            }
            System.out.println((total - untimed.get()) * 1e9 / (ended.get() - began.get()));
        }
    }

    /** The number of records whose acceptance the broker has confirmed. */
    static int work(KafkaShareConsumer<byte[], byte[]> worker) {
        var records = worker.poll(Duration.ofMillis(100));
        records.forEach(record -> worker.acknowledge(record, AcknowledgeType.ACCEPT));
        for (var failure : worker.commitSync().values()) {
            if (failure.isPresent()) {
                throw failure.get();
            }
        }
        return records.count();
    }
}
