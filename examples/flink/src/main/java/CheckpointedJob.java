import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.Optional;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ExternalizedCheckpointRetention;
import org.apache.flink.configuration.RestOptions;
import org.apache.flink.configuration.StateRecoveryOptions;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.kafka.clients.consumer.OffsetResetStrategy;

/** Reads a topic on a local mini-cluster. After a crash it resumes from its checkpoint, not from the group's committed offsets. */
public final class CheckpointedJob {
    private static final Duration CHECKPOINT_INTERVAL = Duration.ofSeconds(10);

    private CheckpointedJob() {}

    public static void main(String[] args) throws Exception {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        if (servers == null || args.length != 2) {
            System.err.println("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... java CheckpointedJob TOPIC CHECKPOINT_DIRECTORY");
            System.exit(1);
        }
        // Checkpoints of an earlier run hold offsets of a topic that no longer exists.
        Path checkpoints = Files.createDirectories(Path.of(args[1], System.getenv().getOrDefault("CHAOS_RUN_ID", "")).toAbsolutePath());

        var config = new Configuration();
        config.set(CheckpointingOptions.CHECKPOINTING_INTERVAL, CHECKPOINT_INTERVAL);
        // Flink delays the first checkpoint by a random time between this pause and the interval. Narrowing it makes runs repeatable.
        config.set(CheckpointingOptions.MIN_PAUSE_BETWEEN_CHECKPOINTS, CHECKPOINT_INTERVAL.minusMillis(500));
        config.set(CheckpointingOptions.CHECKPOINTS_DIRECTORY, checkpoints.toUri().toString());
        config.set(CheckpointingOptions.EXTERNALIZED_CHECKPOINT_RETENTION, ExternalizedCheckpointRetention.RETAIN_ON_CANCELLATION);
        // The mini-cluster always starts its REST endpoint, by default on every interface.
        config.set(RestOptions.BIND_ADDRESS, "127.0.0.1");
        newestCheckpoint(checkpoints).ifPresent(checkpoint -> {
            System.err.println("Restoring from " + checkpoint);
            config.set(StateRecoveryOptions.SAVEPOINT_PATH, checkpoint.toUri().toString());
        });

        var environment = StreamExecutionEnvironment.createLocalEnvironment(1, config);
        environment.fromSource(source(servers, args[0]), WatermarkStrategy.noWatermarks(), "kafka")
                .uid("kafka")
                .sinkTo(new DiscardingSink<>());
        environment.execute("checkpointed-job");
    }

    // The connector's API still takes Kafka's deprecated OffsetResetStrategy.
    @SuppressWarnings("deprecation")
    private static KafkaSource<String> source(String servers, String topic) {
        return KafkaSource.<String>builder()
                .setBootstrapServers(servers)
                .setTopics(topic)
                .setGroupId("flink-job")
                .setStartingOffsets(OffsetsInitializer.committedOffsets(OffsetResetStrategy.EARLIEST))
                .setValueOnlyDeserializer(new SimpleStringSchema())
                // Commits run ahead of checkpoints, so the position after a restart shows which of the two was used.
                .setProperty("commit.offsets.on.checkpoint", "false")
                .setProperty("enable.auto.commit", "true")
                .setProperty("auto.commit.interval.ms", "500")
                .build();
    }

    /** Flink writes JOB_ID/chk-N/_metadata last, so that file marks a complete checkpoint. Each start has a new job ID. */
    static Optional<Path> newestCheckpoint(Path directory) throws IOException {
        try (var files = Files.find(directory, 3, (path, attributes) -> path.endsWith("_metadata"))) {
            return files.max(Comparator.comparingLong(path -> path.toFile().lastModified())).map(Path::getParent);
        }
    }
}
