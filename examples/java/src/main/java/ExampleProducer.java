import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces numbered records with the Java client's default settings. */
public final class ExampleProducer {
    private static final long INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1) / 20;

    private ExampleProducer() {}

    public static void main(String[] args) {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        if (servers == null || args.length != 1) {
            System.err.println("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... java ExampleProducer TOPIC");
            System.exit(1);
        }
        var producer = new KafkaProducer<>(Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer());
        var counter = new AtomicLong();
        var timer = Executors.newSingleThreadScheduledExecutor();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            timer.shutdown();
            try {
                timer.awaitTermination(Long.MAX_VALUE, TimeUnit.SECONDS);
            } catch (InterruptedException interrupted) {
                return;
            }
            producer.close();
            // The JVM would otherwise exit with 143 after SIGTERM.
            Runtime.getRuntime().halt(0);
        }));
        Runnable next = () -> send(producer, args[0], ProcessHandle.current().pid() + "." + counter.getAndIncrement());
        timer.scheduleAtFixedRate(next, 0, INTERVAL_NANOS, TimeUnit.NANOSECONDS);
    }

    private static void send(Producer<String, String> producer, String topic, String value) {
        try {
            producer.send(new ProducerRecord<>(topic, value, value), (metadata, error) -> {
                if (error == null) {
                    report("success", topic, value, "\"partition\":" + metadata.partition() + ",\"offset\":" + metadata.offset());
                } else {
                    reportError(topic, value, error);
                }
            });
        } catch (RuntimeException error) {
            reportError(topic, value, error);
        }
    }

    private static void reportError(String topic, String value, Exception error) {
        report("error", topic, value, "\"message\":" + quote(error.toString()));
    }

    static void report(String outcome, String topic, String value, String fields) {
        System.out.println(
                "{\"name\":\"producer_send_" + outcome + "\",\"topic\":" + quote(topic) + ",\"value\":\"" + value + "\"," + fields + "}");
    }

    private static String quote(String text) {
        return '"' + text.replace("\\", "\\\\").replace("\"", "\\\"").replaceAll("\\p{Cntrl}", " ") + '"';
    }
}
