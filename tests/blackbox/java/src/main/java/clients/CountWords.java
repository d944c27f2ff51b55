package clients;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * One instance of a word count in a streams group, exactly once: topic lines, a repartition, a store, topic counts.
 *
 * <p>Arguments: address, state directory, host name for interactive queries. For each word on standard input it prints the active
 * host and the standby hosts. The word "poison" in a record shuts all instances down, with exit code 3.
 */
public final class CountWords {
    public static void main(String[] args) throws Exception {
        var config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("state.dir", args[1]);
        config.put("application.server", args[2] + ":80");
        config.put("application.id", "words");
        config.put("group.protocol", "streams");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("num.stream.threads", 2);
        // Without the cache every word leaves a count, so a lost or repeated one shows.
        config.put("statestore.cache.max.bytes", 0);
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        var builder = new StreamsBuilder();
        builder.<String, String>stream("lines")
                .flatMapValues(CountWords::words)
                .groupBy((key, word) -> word)
                .count(Materialized.as(Stores.inMemoryKeyValueStore("seen")))
                .toStream()
                .mapValues(count -> count.toString())
                .to("counts");
        try (var streams = new KafkaStreams(builder.build(), config)) {
            streams.setUncaughtExceptionHandler(error -> {
                error.printStackTrace();
                return StreamThreadExceptionResponse.SHUTDOWN_APPLICATION;
            });
            streams.setStateListener((state, before) -> {
                if (state == KafkaStreams.State.ERROR) {
                    Runtime.getRuntime().halt(3);
                }
            });
            streams.start();
            new BufferedReader(new InputStreamReader(System.in)).lines().forEach(word -> printHosts(streams, word));
        }
    }

    private static List<String> words(String line) {
        if (line.equals("poison")) {
            throw new IllegalArgumentException(line);
        }
        return List.of(line.split(" "));
    }

    private static void printHosts(KafkaStreams streams, String word) {
        var found = streams.queryMetadataForKey("seen", word, Serdes.String().serializer());
        if (found != null) {
            System.out.print(found.activeHost().host());
            found.standbyHosts().forEach(standby -> System.out.print(" " + standby.host()));
        }
        System.out.println();
    }
}
