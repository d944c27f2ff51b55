package clients;

import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** An administrator makes a user, who logs in, writes a record and reads it. */
public final class Admission {
    private static Properties with(String address, String file) throws Exception {
        Properties settings = new Properties();
        try (FileReader reader = new FileReader(file)) {
            settings.load(reader);
        }
        settings.put("bootstrap.servers", address);
        return settings;
    }

    private static String login(String mechanism, String user, String password) {
        String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
        return "org.apache.kafka.common.security." + module + " required username=\"" + user
            + "\" password=\"" + password + "\";";
    }

    /** Arguments: address, settings of the administrator, mechanism of the new user. */
    public static void main(String[] args) throws Exception {
        String user = "anna, =with signs";
        String password = "pass=word,\u00e4";
        String mechanism = args[2];
        try (Admin admin = Admin.create(with(args[0], args[1]))) {
            ScramCredentialInfo info = new ScramCredentialInfo(
                mechanism.equals("SCRAM-SHA-256") ? ScramMechanism.SCRAM_SHA_256 : ScramMechanism.SCRAM_SHA_512, 4096);
            admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(user, info, password))).all().get();
            admin.createAcls(List.of(new AclBinding(new ResourcePattern(ResourceType.TOPIC, "letters", PatternType.LITERAL),
                new AccessControlEntry("User:" + user, "*", AclOperation.ALL, AclPermissionType.ALLOW)))).all().get();
            System.out.println(admin.describeUserScramCredentials().all().get().get(user).credentialInfos().contains(info));
        }
        Properties own = with(args[0], args[1]);
        own.put("sasl.mechanism", mechanism);
        own.put("sasl.jaas.config", login(mechanism, user, password));
        try (KafkaProducer<String, String> producer =
            new KafkaProducer<>(own, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("letters", 0, null, "from " + mechanism)).get();
        }
        try (KafkaConsumer<String, String> consumer =
            new KafkaConsumer<>(own, new StringDeserializer(), new StringDeserializer())) {
            TopicPartition partition = new TopicPartition("letters", 0);
            consumer.assign(List.of(partition));
            consumer.seekToEnd(List.of(partition));
            long last = consumer.position(partition) - 1;
            consumer.seek(partition, last);
            for (int tries = 0; tries < 100; tries++) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println(record.value());
                    return;
                }
            }
        }
        throw new IllegalStateException("nothing to read");
    }
}
