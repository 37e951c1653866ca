// Counts the lines of the input with Kafka Streams, exactly once, through a repartition topic and a state store. A
// thread fails in the second half, after it has changed the store. Arguments: brokers, group.protocol, a folder for
// the state. Prints each committed result: a word and its count so far.
// The system properties `prefix` and `settings` give a prefix for all names, and a file with client settings.
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;

public class WordCounter {
    static final class PlannedFailure extends RuntimeException {
    }

    static final String PREFIX = System.getProperty("prefix", "");

    static Map<String, Object> clientSettings(String brokers) throws IOException {
        var file = new Properties();
        if (System.getProperty("settings") != null) {
            file.load(new FileReader(System.getProperty("settings")));
        }

        var settings = new HashMap<String, Object>();
        file.forEach((name, value) -> settings.put((String) name, value));
        settings.put("bootstrap.servers", brokers);
        return settings;
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
            if (!isPlanned(failure)) {
                fail(failure);
            }
        });
        var words = new BufferedReader(new InputStreamReader(System.in)).lines().toList();
        var common = clientSettings(arguments[0]);
        var reading = new HashMap<>(common);
        reading.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        var failures = new AtomicInteger();
        try (var admin = Admin.create(common);
            var producer = new KafkaProducer<>(common, new StringSerializer(), new StringSerializer());
            var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new LongDeserializer());
            var streams = new KafkaStreams(topology(words.size() * 3 / 4), settings(arguments))) {
            admin.createTopics(List.of(
                new NewTopic(PREFIX + "words", 3, (short) 1), new NewTopic(PREFIX + "counts", 1, (short) 1)))
                .all().get();
            streams.setUncaughtExceptionHandler(failure -> {
                if (!isPlanned(failure)) {
                    fail(failure);
                }

                failures.incrementAndGet();
                return StreamThreadExceptionResponse.REPLACE_THREAD;
            });
            streams.start();
            var output = new TopicPartition(PREFIX + "counts", 0);
            consumer.assign(List.of(output));
            var printed = 0;
            for (var number = 1; number <= words.size(); number++) {
                producer.send(new ProducerRecord<>(PREFIX + "words", "" + number, words.get(number - 1)));

                // The first half is committed before the failure, so the store has to come back from its changelog.
                while (printed < number && (number == words.size() / 2 || number == words.size())) {
                    printed += print(consumer);
                }
            }

            // Print the results that are too many as well.
            streams.close();
            for (long end = consumer.endOffsets(List.of(output)).get(output); consumer.position(output) < end; ) {
                print(consumer);
            }
        }

        System.out.println("failures " + failures);
    }

    static Topology topology(int failingRecord) {
        var seen = new AtomicInteger();
        var builder = new StreamsBuilder();
        builder.stream(PREFIX + "words", Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withCachingDisabled())
            .toStream()
            .peek((word, count) -> {
                if (seen.incrementAndGet() == failingRecord) {
                    throw new PlannedFailure();
                }
            })
            .to(PREFIX + "counts", Produced.with(Serdes.String(), Serdes.Long()));
        return builder.build();
    }

    static Properties settings(String[] arguments) throws IOException {
        var settings = new Properties();
        settings.putAll(clientSettings(arguments[0]));
        settings.putAll(Map.of(
            "application.id", PREFIX + "counter", "group.protocol", arguments[1],
            "state.dir", arguments[2], "processing.guarantee", "exactly_once_v2", "num.stream.threads", 2,
            "transaction.timeout.ms", 30000));
        if (arguments[1].equals("classic")) {
            settings.putAll(Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 500));
        }

        return settings;
    }

    static int print(KafkaConsumer<String, Long> consumer) {
        var results = consumer.poll(Duration.ofMillis(100));
        results.forEach(result -> System.out.println(result.key() + " " + result.value()));
        return results.count();
    }

    static boolean isPlanned(Throwable failure) {
        return failure != null && (failure instanceof PlannedFailure || isPlanned(failure.getCause()));
    }

    static void fail(Throwable failure) {
        failure.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
