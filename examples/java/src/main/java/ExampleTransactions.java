import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes transactions of one second, and aborts every second one. Those records are reported as failed in advance. */
public final class ExampleTransactions {
    private ExampleTransactions() {}

    public static void main(String[] args) {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        if (servers == null || args.length != 1) {
            System.err.println("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... java ExampleTransactions TOPIC");
            System.exit(1);
        }
        Shutdown.after(() -> produce(servers, args[0]));
    }

    private static void produce(String servers, String topic) {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "transactional.id", topic);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (int first = 0; !Shutdown.isRequested(); first += 10) {
                List<String> values = IntStream.range(first, first + 10).mapToObj(n -> ProcessHandle.current().pid() + "." + n).toList();
                boolean commits = first % 20 == 0;
                if (!commits) {
                    values.forEach(value -> ExampleProducer.report("error", topic, value, "\"committed\":false"));
                }
                producer.beginTransaction();
                for (String value : values) {
                    producer.send(new ProducerRecord<>(topic, value, value));
                    LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(100));
                }
                if (commits) {
                    producer.commitTransaction();
                    values.forEach(value -> ExampleProducer.report("success", topic, value, "\"committed\":true"));
                } else {
                    producer.abortTransaction();
                }
            }
        }
    }
}
