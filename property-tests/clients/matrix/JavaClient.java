// client: java | java | java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dlog4j2.level=OFF FILE classic
// client: java-848 | java | java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dlog4j2.level=OFF FILE consumer
// roles: producer consumer pipeline worker
// backoff: 1 | reconnect.backoff.max.ms
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** One role of Apache Kafka's own client. */
public record JavaClient(String protocol, String name, String brokers, int intervalMs, List<String> topics) {
    static final Duration POLL = Duration.ofSeconds(1);

    public static void main(String[] arguments) {
        for (var role : List.of(arguments).subList(1, arguments.length)) {
            var words = role.split(" ");
            var topics = List.of(words).subList(4, words.length);
            var client = new JavaClient(arguments[0], words[1], words[2], Integer.parseInt(words[3]), topics);
            new Thread(() -> client.supervise(words[0])).start();
        }
    }

    void supervise(String kind) {
        while (true) {
            try {
                Thread.sleep(1000);
                switch (kind) {
                    case "producer" -> produce();
                    case "consumer" -> consume();
                    case "worker" -> work();
                    default -> copy();
                }
            } catch (InterruptedException | RuntimeException | ExecutionException failure) {
                print("failed " + failure + " " + failure.getCause());
            }
        }
    }

    void print(String line) {
        System.out.println(name + " " + line);
    }

    String receive(ConsumerRecord<String, String> record) {
        var text = record.topic() + " " + record.partition() + " " + record.offset() + " " + record.key();
        print("received " + text);
        return text;
    }

    Map<String, Object> settings(Map<String, Object> own) {
        var all = new HashMap<>(own);
        all.put("bootstrap.servers", brokers);
        var password = System.getenv("MATRIX_PASSWORD");
        if (password != null) {
            all.put("security.protocol", "SASL_PLAINTEXT");
            all.put("sasl.mechanism", "PLAIN");
            all.put("sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required "
                + "username=\"matrix\" password=\"" + password + "\";");
        }
        for (var part : List.of("key", "value")) {
            all.put(part + ".serializer", StringSerializer.class);
            all.put(part + ".deserializer", StringDeserializer.class);
        }
        return all;
    }

    KafkaConsumer<String, String> subscribe(boolean commits) {
        var consumer = new KafkaConsumer<String, String>(settings(Map.of(
            "group.id", name,
            "group.protocol", protocol,
            "auto.offset.reset", "earliest",
            "enable.auto.commit", commits)));
        consumer.subscribe(topics);
        return consumer;
    }

    void produce() throws InterruptedException, ExecutionException {
        try (var producer = new KafkaProducer<String, String>(settings(Map.of()))) {
            while (true) {
                var key = Long.toString(System.nanoTime());
                producer.send(new ProducerRecord<>(topics.get(0), key, key)).get();
                print("sent " + key);
                Thread.sleep(intervalMs);
            }
        }
    }

    void consume() {
        try (var consumer = subscribe(true)) {
            while (true) {
                consumer.poll(POLL).forEach(this::receive);
            }
        }
    }

    void work() {
        try (var consumer = new KafkaShareConsumer<String, String>(settings(Map.of("group.id", name)))) {
            consumer.subscribe(topics);
            while (true) {
                consumer.poll(POLL).forEach(this::receive);
            }
        }
    }

    void copy() {
        try (var producer = new KafkaProducer<String, String>(settings(Map.of("transactional.id", name)));
             var consumer = subscribe(false)) {
            producer.initTransactions();
            while (true) {
                var records = consumer.poll(POLL);
                if (!records.isEmpty()) {
                    producer.beginTransaction();
                    records.forEach(record -> producer.send(new ProducerRecord<>("out", receive(record), "")));
                    producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                    print("committed");
                }
            }
        }
    }
}
