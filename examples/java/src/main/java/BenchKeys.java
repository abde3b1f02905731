import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Map;
import org.apache.kafka.clients.producer.ProducerInterceptor;
import org.apache.kafka.clients.producer.ProducerRecord;

/** Gives the records of Kafka's ProducerPerformance the same keys as the other clients of the benchmark. */
public final class BenchKeys implements ProducerInterceptor<byte[], byte[]> {
    private byte[][] keys;
    private int next;

    @Override
    public void configure(Map<String, ?> config) {
        keys = new byte[Integer.parseInt(config.get("bench.keys").toString())][];
        Arrays.setAll(keys, index -> ("key-" + index).getBytes(StandardCharsets.UTF_8));
    }

    @Override
    public ProducerRecord<byte[], byte[]> onSend(ProducerRecord<byte[], byte[]> record) {
        next = (next + 1) % keys.length;
        return new ProducerRecord<>(record.topic(), keys[next], record.value());
    }

    @Override
    public void close() {}
}
