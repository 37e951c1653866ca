// Sends the lines of the input as jobs through a share group of three, and adds partitions after half of them.
// Arguments: brokers, and the retry backoff in milliseconds. A job is a name and what becomes of it: accept, retry
// (released once), reject or fail (always released). Prints each delivery with its count, and with "early" if it comes
// before its backoff has ended. Then prints the dead letters.
// The system properties `prefix` and `settings` give a prefix for all names, and a file with client settings.
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

public class Workers {
    static final String PREFIX = System.getProperty("prefix", "");
    static final String JOBS = PREFIX + "jobs", DEAD = "dlq." + JOBS, GROUP = PREFIX + "workers";
    static final CountDownLatch begun = new CountDownLatch(1);
    static final Map<String, Long> dueMs = new ConcurrentHashMap<>();
    static long backoffMs;
    static volatile boolean isDone;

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
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        backoffMs = Long.parseLong(arguments[1]);
        var jobs = new BufferedReader(new InputStreamReader(System.in)).lines().toList();
        var common = clientSettings(arguments[0]);
        common.put("metadata.max.age.ms", 500);
        try (var admin = Admin.create(common);
            var producer = new KafkaProducer<>(common, new StringSerializer(), new StringSerializer())) {
            prepare(admin);
            var workers = new ArrayList<Thread>();
            for (var number = 0; number < 3; number++) {
                workers.add(new Thread(() -> work(common)));
                workers.get(number).start();
            }

            // The group begins at the end of the first partition, at a moment that only a delivery shows.
            do {
                producer.send(new ProducerRecord<>(JOBS, 0, null, "probe")).get();
            } while (!begun.await(200, TimeUnit.MILLISECONDS));

            var sent = new ArrayList<Future<RecordMetadata>>();
            for (var number = 0; number < jobs.size(); number++) {
                if (number == jobs.size() / 2) {
                    admin.createPartitions(Map.of(JOBS, NewPartitions.increaseTo(3))).all().get();
                }

                var partition = number < jobs.size() / 2 ? 0 : number % 3;
                sent.add(producer.send(new ProducerRecord<>(JOBS, partition, null, jobs.get(number))));
            }

            for (var one : sent) {
                one.get();
            }

            while (lag(admin) > 0) {
                Thread.sleep(100);
            }

            isDone = true;
            for (var worker : workers) {
                worker.join();
            }

            printDeadLetters(common);
        }
    }

    static void prepare(Admin admin) throws Exception {
        var dead = new NewTopic(DEAD, 1, (short) 1).configs(Map.of("errors.deadletterqueue.group.enable", "true"));
        admin.createTopics(List.of(new NewTopic(JOBS, 1, (short) 1), dead)).all().get();
        var changes = new ArrayList<AlterConfigOp>();
        Map.of(
            "share.delivery.count.limit", "3", "errors.deadletterqueue.topic.name", DEAD,
            "errors.deadletterqueue.copy.record.enable", "true", "tansu.share.retry.backoff.ms", "" + backoffMs)
            .forEach((name, value) -> changes.add(new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, GROUP), changes))
            .all().get();
    }

    static long lag(Admin admin) throws Exception {
        return admin.listShareGroupOffsets(Map.of(GROUP, new ListShareGroupOffsetsSpec()))
            .partitionsToOffsetInfo(GROUP).get().values().stream().mapToLong(one -> one.lag().orElseThrow()).sum();
    }

    static void work(Map<String, Object> common) {
        var settings = new HashMap<>(common);
        settings.putAll(Map.of("group.id", GROUP, "share.acknowledgement.mode", "explicit", "fetch.max.wait.ms", 100));
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(JOBS));
            while (!isDone) {
                for (var job : consumer.poll(Duration.ofMillis(100))) {
                    int count = job.deliveryCount().orElseThrow();
                    if (job.value().equals("probe")) {
                        begun.countDown();
                    } else {
                        // Both clocks round to milliseconds.
                        var nowMs = System.nanoTime() / 1_000_000;
                        var due = dueMs.put(job.value(), nowMs + (backoffMs << (count - 1)) - 2);
                        System.out.println(job.value() + " " + count + (due != null && nowMs < due ? " early" : ""));
                    }

                    var isReleased = job.value().endsWith("fail") || (job.value().endsWith("retry") && count == 1);
                    consumer.acknowledge(job, isReleased ? AcknowledgeType.RELEASE
                        : job.value().endsWith("reject") ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                }

                for (var failure : consumer.commitSync().values()) {
                    failure.ifPresent(refusal -> { throw refusal; });
                }
            }
        }
    }

    static void printDeadLetters(Map<String, Object> common) {
        try (var consumer = new KafkaConsumer<>(common, new StringDeserializer(), new StringDeserializer())) {
            var partition = new TopicPartition(DEAD, 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, 0);
            for (long end = consumer.endOffsets(List.of(partition)).get(partition); consumer.position(partition) < end; ) {
                consumer.poll(Duration.ofMillis(100)).forEach(letter -> System.out.println(letter.value() + " dead"));
            }
        }
    }
}
