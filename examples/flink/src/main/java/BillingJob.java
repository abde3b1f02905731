import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ExternalizedCheckpointRetention;
import org.apache.flink.configuration.RestOptions;
import org.apache.flink.configuration.StateRecoveryOptions;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Copies orders to invoices on a local mini-cluster. GUARANTEE sets the sink's delivery guarantee, whose default in Flink is NONE. */
public final class BillingJob {
    private BillingJob() {}

    public static void main(String[] args) throws Exception {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        if (servers == null || args.length != 3) {
            System.err.println("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... java BillingJob INPUT OUTPUT CHECKPOINT_DIRECTORY");
            System.exit(1);
        }
        var guarantee = DeliveryGuarantee.valueOf(System.getenv().getOrDefault("GUARANTEE", "NONE"));
        Path checkpoints = Files.createDirectories(Path.of(args[2], System.getenv().getOrDefault("CHAOS_RUN_ID", "")).toAbsolutePath());

        var config = new Configuration();
        config.set(CheckpointingOptions.CHECKPOINTING_INTERVAL, Duration.ofSeconds(3));
        config.set(CheckpointingOptions.CHECKPOINTS_DIRECTORY, checkpoints.toUri().toString());
        config.set(CheckpointingOptions.EXTERNALIZED_CHECKPOINT_RETENTION, ExternalizedCheckpointRetention.RETAIN_ON_CANCELLATION);
        config.set(RestOptions.BIND_ADDRESS, "127.0.0.1");
        CheckpointedJob.newestCheckpoint(checkpoints)
                .ifPresent(checkpoint -> config.set(StateRecoveryOptions.SAVEPOINT_PATH, checkpoint.toUri().toString()));

        var source = KafkaSource.<String>builder()
                .setBootstrapServers(servers)
                .setTopics(args[0])
                .setGroupId(args[1])
                .setStartingOffsets(OffsetsInitializer.earliest())
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        var serializer = KafkaRecordSerializationSchema.<String>builder()
                .setTopic(args[1])
                .setValueSerializationSchema(new SimpleStringSchema())
                .build();
        var sink = KafkaSink.<String>builder()
                .setBootstrapServers(servers)
                .setRecordSerializer(serializer)
                .setDeliveryGuarantee(guarantee)
                .setTransactionalIdPrefix(args[1])
                // Flink's default of one hour exceeds the brokers' transaction.max.timeout.ms.
                .setProperty("transaction.timeout.ms", "600000")
                .build();

        var environment = StreamExecutionEnvironment.createLocalEnvironment(1, config);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "orders").uid("orders").sinkTo(sink).uid("invoices");
        environment.execute("billing");
    }
}
