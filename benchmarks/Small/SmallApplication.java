// Runs one application of BillBenchmark with default settings. Arguments: its name, the broker and a folder.
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.streams.*;

public class SmallApplication {
    static final String TOPIC = "bench";

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> fail(failure));
        var broker = arguments[1];
        switch (arguments[0]) {
        case "idle-group" -> consume(broker);
        case "idle-connect" -> connect(broker, Path.of(arguments[2], "worker.properties"));
        case "trickle" -> {
            new Thread(() -> consume(broker)).start();
            produce(broker, Duration.ofMinutes(1));
        }
        case "streams" -> {
            repartition(broker, arguments[2]);
            produce(broker, Duration.ofSeconds(1));
        }
        default -> throw new IllegalArgumentException(arguments[0]);
        }
    }

    static <T> T fail(Throwable failure) {
        failure.printStackTrace();
        Runtime.getRuntime().halt(1);
        return null;
    }

    static void consume(String broker) {
        var settings = Map.<String, Object>of("bootstrap.servers", broker, "group.id", "small");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(TOPIC));
            while (true) {
                consumer.poll(Duration.ofSeconds(1));
            }
        }
    }

    static void produce(String broker, Duration pause) throws InterruptedException {
        var settings = Map.<String, Object>of("bootstrap.servers", broker);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            while (true) {
                producer.send(new ProducerRecord<>(TOPIC, "key", "value"));
                Thread.sleep(pause.toMillis());
            }
        }
    }

    static void repartition(String broker, String folder) {
        var builder = new StreamsBuilder();
        builder.stream(TOPIC).repartition().to("output");
        var settings = new Properties();
        settings.put("application.id", "small");
        settings.put("bootstrap.servers", broker);
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("state.dir", folder);
        settings.put("processing.guarantee", "exactly_once_v2");
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(SmallApplication::fail);
        streams.start();
    }

    static void connect(String broker, Path file) throws Exception {
        var lines = new ArrayList<>(List.of("bootstrap.servers=" + broker, "group.id=small"));
        lines.add("listeners=http://127.0.0.1:0");
        lines.add("plugin.discovery=service_load");
        for (var part : List.of("key", "value")) {
            lines.add(part + ".converter=org.apache.kafka.connect.json.JsonConverter");
        }

        for (var topic : List.of("config", "offset", "status")) {
            lines.add(topic + ".storage.topic=connect-" + topic);
            lines.add(topic + ".storage.replication.factor=1");
        }

        ConnectDistributed.main(new String[] {Files.write(file, lines).toString()});
    }
}
