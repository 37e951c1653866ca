// Copies numbered records exactly once, on a Flink cluster inside this JVM. Resumes from the newest checkpoint.
// Arguments: the sink's properties file, input topic, output topic, transaction naming strategy, checkpoint folder.
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaPartitioner;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public class FlinkCopy {
    static class ByNumber implements KafkaPartitioner<String> {
        @Override
        public int partition(String number, byte[] key, byte[] value, String topic, int[] partitions) {
            return Integer.parseInt(number) % partitions.length;
        }
    }

    /** A complete checkpoint has the file JOB/chk-N/_metadata. A restored job continues the numbering. */
    static Optional<Path> newestCheckpoint(Path folder) throws IOException {
        try (var files = Files.walk(Files.createDirectories(folder))) {
            return files.filter(file -> file.endsWith("_metadata"))
                .map(Path::getParent)
                .max(Comparator.comparing(one -> Long.valueOf(one.getFileName().toString().replace("chk-", ""))));
        }
    }

    static Configuration configure(Path checkpoints) throws IOException {
        var flink = new Configuration();
        for (var address : List.of("jobmanager.bind-host", "jobmanager.rpc.address", "rest.address",
                "rest.bind-address", "taskmanager.bind-host", "taskmanager.host")) {
            flink.setString(address, "127.0.0.1");
        }

        // A stalled machine must not look like a lost TaskManager.
        flink.setString("heartbeat.timeout", "5 min");
        flink.setString("execution.checkpointing.interval", "1 s");
        flink.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        flink.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        newestCheckpoint(checkpoints)
            .ifPresent(newest -> flink.setString("execution.state-recovery.path", newest.toUri().toString()));
        return flink;
    }

    public static void main(String[] arguments) throws Exception {
        var producer = new Properties();
        try (var file = Files.newBufferedReader(Path.of(arguments[0]))) {
            producer.load(file);
        }

        var source = KafkaSource.<String>builder()
            .setBootstrapServers(producer.getProperty("bootstrap.servers"))
            .setTopics(arguments[1])
            .setGroupId("flink")
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        var records = KafkaRecordSerializationSchema.<String>builder()
            .setTopic(arguments[2])
            .setPartitioner(new ByNumber())
            .setValueSerializationSchema(new SimpleStringSchema())
            .build();
        var sink = KafkaSink.<String>builder()
            .setKafkaProducerConfig(producer)
            .setRecordSerializer(records)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("flink")
            .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(arguments[3]))
            .build();

        var job = StreamExecutionEnvironment.createLocalEnvironment(2, configure(Path.of(arguments[4])));
        job.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("input").sinkTo(sink).uid("output");
        job.execute();
    }
}
