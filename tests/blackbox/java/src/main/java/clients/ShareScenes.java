package clients;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Scenes with KafkaShareConsumer, and Kafka's tools, in one JVM. Each line of standard input names a scene and its arguments; the
 * topic and the group have the same name. A scene prints what it sees, and then "END" or "FAILED". Argument: bootstrap.
 */
public final class ShareScenes {
    private static final Duration POLL = Duration.ofMillis(100);
    private static String bootstrap;
    /** The first code with which the running tool asked to end the process. Some tools catch the error and ask again. */
    private static Integer exitCode;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        Exit.setExitProcedure((code, message) -> {
            exitCode = exitCode == null ? code : exitCode;
            throw new Error("exit " + code);
        });
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            try {
                switch (words[0]) {
                    case "crowd" -> crowd(words[1], Integer.parseInt(words[2]));
                    case "judge" -> judge(words[1], Integer.parseInt(words[2]));
                    case "renew" -> renew(words[1], Integer.parseInt(words[2]));
                    case "until" -> until(words[1], words[2], input);
                    case "hold" -> say("held", take(worker(words[1], "explicit", 10)).iterator().next());
                    default -> tool(words[0], Arrays.copyOfRange(words, 1, words.length));
                }
                System.out.println("END");
            } catch (Exception failure) {
                failure.printStackTrace(System.out);
                System.out.println("FAILED");
            }
        }
    }

    /** Ten workers each hold records at the same moment, and then take the rest with implicit acknowledgements. */
    private static void crowd(String name, int total) throws Exception {
        CountDownLatch holding = new CountDownLatch(10);
        AtomicInteger left = new AtomicInteger(total);
        List<Callable<Void>> workers = new ArrayList<>();
        for (int number = 0; number < 10; number++) {
            workers.add(() -> {
                try (KafkaShareConsumer<String, String> worker = worker(name, "implicit", 7)) {
                    ConsumerRecords<String, String> records = take(worker);
                    holding.countDown();
                    holding.await();
                    while (true) {
                        int count = records.count();
                        records.forEach(record -> say("took-" + count, record));
                        if (left.addAndGet(-count) <= 0) {
                            commit(worker);
                            return null;
                        }
                        records = worker.poll(POLL);
                    }
                }
            });
        }
        var pool = Executors.newFixedThreadPool(10);
        for (var ended : pool.invokeAll(workers)) {
            ended.get();
        }
        pool.shutdown();
    }

    /** Gives each of so many deliveries the verdict that its value names. */
    private static void judge(String name, int deliveries) {
        try (KafkaShareConsumer<String, String> worker = worker(name, "explicit", 0)) {
            while (deliveries > 0) {
                for (ConsumerRecord<String, String> record : take(worker)) {
                    say(record.value(), record);
                    worker.acknowledge(record, AcknowledgeType.valueOf(record.value()));
                    deliveries--;
                }
                commit(worker);
            }
        }
    }

    /** One worker renews the first record, while another takes so many behind it. */
    private static void renew(String name, int others) {
        try (KafkaShareConsumer<String, String> slow = worker(name, "explicit", 1);
                KafkaShareConsumer<String, String> quick = worker(name, "implicit", 0)) {
            ConsumerRecord<String, String> first = take(slow).iterator().next();
            slow.acknowledge(first, AcknowledgeType.RENEW);
            commit(slow);
            System.out.println("lock " + slow.acquisitionLockTimeoutMs().orElseThrow() + " 0");
            while (others > 0) {
                others -= take(quick).count();
            }
            commit(quick);
            ConsumerRecord<String, String> again = take(slow).iterator().next();
            say("renewed", again);
            slow.acknowledge(again, AcknowledgeType.ACCEPT);
            commit(slow);
        }
    }

    /** Accepts records up to the one with this value, whatever happens to the broker. It holds offset 100 until a line comes. */
    private static void until(String name, String last, BufferedReader input) throws Exception {
        boolean hasHeld = false;
        try (KafkaShareConsumer<String, String> worker = worker(name, "explicit", 5)) {
            for (boolean isDone = false; !isDone; ) {
                ConsumerRecords<String, String> records = take(worker);
                for (ConsumerRecord<String, String> record : records) {
                    say("took", record);
                    if (record.offset() == 100 && !hasHeld) {
                        hasHeld = true;
                        say("holds", record);
                        input.readLine();
                    }
                    worker.acknowledge(record, AcknowledgeType.ACCEPT);
                    isDone |= record.value().equals(last);
                }
                Map<?, ? extends Optional<?>> results = worker.commitSync();
                if (!results.isEmpty() && results.values().stream().allMatch(Optional::isEmpty)) {
                    records.forEach(record -> say("accepted", record));
                }
            }
        }
    }

    private static void tool(String name, String[] args) throws Exception {
        List<String> all = new ArrayList<>(List.of("--bootstrap-server", bootstrap));
        all.addAll(List.of(args));
        exitCode = null;
        try {
            Class.forName("org.apache.kafka.tools." + name).getMethod("main", String[].class).invoke(null, (Object) all.toArray(String[]::new));
        } catch (java.lang.reflect.InvocationTargetException failure) {
            if (exitCode == null || exitCode != 0) {
                throw failure;
            }
        }
    }

    /** A limit of 0 means whole batches. */
    private static KafkaShareConsumer<String, String> worker(String name, String mode, int limit) {
        Properties config = new Properties();
        config.put("bootstrap.servers", bootstrap);
        config.put("group.id", name);
        config.put("share.acknowledgement.mode", mode);
        config.put("fetch.max.wait.ms", "100");
        config.put("reconnect.backoff.max.ms", "200");
        config.put("enable.metrics.push", "false");
        if (limit > 0) {
            config.put("share.acquire.mode", "record_limit");
            config.put("max.poll.records", limit);
        }
        KafkaShareConsumer<String, String> worker = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        worker.subscribe(List.of(name));
        return worker;
    }

    private static ConsumerRecords<String, String> take(KafkaShareConsumer<String, String> worker) {
        while (true) {
            ConsumerRecords<String, String> records = worker.poll(POLL);
            if (!records.isEmpty()) {
                return records;
            }
        }
    }

    private static void commit(KafkaShareConsumer<String, String> worker) {
        for (var result : worker.commitSync().values()) {
            if (result.isPresent()) {
                throw result.get();
            }
        }
    }

    private static void say(String what, ConsumerRecord<String, String> record) {
        System.out.println(what + " " + record.offset() + " " + record.deliveryCount().orElseThrow());
    }
}
