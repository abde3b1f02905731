import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Reads a topic in a group with the Java client's default settings, from the earliest offset. */
public final class ExampleConsumer {
    private static final String CONSUMED =
            "{\"name\":\"records_consumed\",\"partitions\":[{\"topic\":\"%s\",\"partition\":%d,\"minOffset\":%d,\"maxOffset\":%<d}]}%n";

    private ExampleConsumer() {}

    public static void main(String[] args) {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        if (servers == null || args.length != 1) {
            System.err.println("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... java ExampleConsumer TOPIC");
            System.exit(1);
        }
        Shutdown.after(() -> consume(servers, args[0]));
    }

    private static void consume(String servers, String topic) {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", "readers", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (!Shutdown.isRequested()) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    System.out.printf(CONSUMED, topic, record.partition(), record.offset());
                }
            }
        }
    }
}
