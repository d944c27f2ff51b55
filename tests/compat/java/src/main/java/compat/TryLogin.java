package compat;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/** The Java client in one cell of logins.py. */
public final class TryLogin {
    private static final String SECURITY = "org.apache.kafka.common.security.";

    public static void main(String[] args) throws Exception {
        Properties settings = settings(args[0]);
        try (var producer = new KafkaProducer<>(settings, new IntegerSerializer(), new IntegerSerializer());
                var consumer = new KafkaConsumer<>(settings, new IntegerDeserializer(), new IntegerDeserializer())) {
            consumer.assign(List.of(new TopicPartition(env("TOPIC"), 0)));
            int written = 0, read = 0;
            while (!Files.exists(Path.of(env("STOP")))) {
                while (written < read + 100) producer.send(new ProducerRecord<>(env("TOPIC"), written++));
                while (read < written) {
                    for (var record : consumer.poll(Duration.ofSeconds(1))) {
                        if (record.value() != read++) throw new AssertionError("out of order: " + record);
                    }
                }
                System.out.println(read);
                Thread.sleep(100);
            }
        }
    }

    private static Properties settings(String address) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", address);
        settings.put("auto.offset.reset", "earliest");
        settings.put("ssl.truststore.type", "PEM");
        settings.put("ssl.truststore.location", env("CERTS") + "/authority.pem");
        settings.put("ssl.enabled.protocols", "TLSv" + env("TLS"));
        String mechanism = env("MECHANISM");
        if (mechanism.equals("certificate")) {
            settings.put("security.protocol", "SSL");
            settings.put("ssl.keystore.type", "PEM");
            settings.put("ssl.keystore.location", env("CERTS") + "/client.pem");
            return settings;
        }
        settings.put("security.protocol", "SASL_SSL");
        settings.put("sasl.mechanism", mechanism);
        if (mechanism.equals("OAUTHBEARER")) {
            String url = "file:" + Files.writeString(Path.of(env("STOP")).resolveSibling("jwt"), env("SECRET"));
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
            settings.put("sasl.oauthbearer.token.endpoint.url", url);
            // The default one needs jose4j, which the client does not bring.
            settings.put("sasl.oauthbearer.jwt.validator.class", SECURITY + "oauthbearer.ClientJwtValidator");
            settings.put("sasl.login.callback.handler.class", SECURITY + "oauthbearer.OAuthBearerLoginCallbackHandler");
            settings.put("sasl.jaas.config", SECURITY + "oauthbearer.OAuthBearerLoginModule required;");
            return settings;
        }
        String module = SECURITY + (mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule");
        settings.put("sasl.jaas.config", "%s required username=\"%s\" password=\"%s\";".formatted(module, env("USER"), env("SECRET")));
        return settings;
    }

    private static String env(String name) {
        return System.getenv("LOGIN_" + name);
    }
}
