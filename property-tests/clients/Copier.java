// Produces numbered records with Java's idempotent producer, and copies them exactly once with a group of two.
// Arguments: brokers, input topic, output topic, number of partitions. Prints a line once the producer exists. A line
// on the input stops it, and it prints the number of its records. The end of the input ends the program.
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.*;

public class Copier {
    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            System.exit(1);
        });
        for (var name : List.of("java-0", "java-1")) {
            var copier = new Thread(() -> supervise(arguments[0], name, arguments[1], arguments[2]));
            copier.setDaemon(true);
            copier.start();
        }

        var partitions = Integer.parseInt(arguments[3]);
        var deliveries = new ArrayList<Future<RecordMetadata>>();
        try (var producer = producer(common(arguments[0]))) {
            System.out.println("started");
            for (var number = 0; System.in.available() == 0; number++) {
                deliveries.add(producer.send(new ProducerRecord<>(arguments[1], number % partitions, null, "" + number)));
                Thread.sleep(10);
            }
        }

        for (var delivery : deliveries) {
            delivery.get();
        }

        System.out.println(deliveries.size());
        System.in.readAllBytes();
    }

    static Map<String, Object> common(String brokers) {
        return new HashMap<>(Map.of("bootstrap.servers", brokers, "metadata.max.age.ms", 1000));
    }

    static KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    // After a failed transaction, new clients abort it and go on from the committed offsets.
    static void supervise(String brokers, String name, String input, String output) {
        while (true) {
            try {
                copy(brokers, name, input, output);
            } catch (KafkaException failure) {
                System.err.println(name + " starts again: " + failure);
            }
        }
    }

    static void copy(String brokers, String name, String input, String output) {
        var writing = common(brokers);
        writing.put("transactional.id", name);
        var reading = common(brokers);
        reading.putAll(Map.of(
            "group.id", "java-copiers", "group.instance.id", name, "enable.auto.commit", false,
            "auto.offset.reset", "earliest", "isolation.level", "read_committed",
            "session.timeout.ms", 6000, "heartbeat.interval.ms", 500));
        try (var producer = producer(writing);
            var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of(input));
            while (true) {
                var records = consumer.poll(Duration.ofMillis(100));
                if (records.isEmpty()) {
                    continue;
                }

                producer.beginTransaction();
                for (var record : records) {
                    producer.send(new ProducerRecord<>(output, record.partition(), null, record.value()));
                }

                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                producer.commitTransaction();
            }
        }
    }
}
