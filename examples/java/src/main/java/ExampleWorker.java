import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.OutOfOrderSequenceException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Reads the topic orders and commits after each poll, in one of four ways. With transactions, it copies the records to invoices. */
public final class ExampleWorker {
    private static final List<String> MODES = List.of("classic", "consumer", "assign", "transactions");
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(200);

    private ExampleWorker() {}

    public static void main(String[] args) {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        if (servers == null || args.length != 1 || !MODES.contains(args[0])) {
            System.err.println("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... java ExampleWorker " + String.join("|", MODES));
            System.exit(1);
        }
        Shutdown.after(() -> work(servers, args[0]));
    }

    private static void work(String servers, String mode) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", servers, "group.id", "workers"));
        config.put("auto.offset.reset", "earliest");
        config.put("enable.auto.commit", false);
        config.put("group.protocol", mode.equals("consumer") ? "consumer" : "classic");
        config.put("isolation.level", mode.equals("transactions") ? "read_committed" : "read_uncommitted");
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            switch (mode) {
                case "assign" -> consumer.assign(partitions(consumer));
                case "consumer" -> consumer.subscribe(new SubscriptionPattern("^orders.*"));
                default -> consumer.subscribe(List.of("orders"));
            }
            if (mode.equals("transactions")) {
                copy(servers, consumer);
            } else {
                read(consumer);
            }
        }
    }

    private static List<TopicPartition> partitions(KafkaConsumer<byte[], byte[]> consumer) {
        return consumer.partitionsFor("orders").stream().map(info -> new TopicPartition(info.topic(), info.partition())).toList();
    }

    private static void read(KafkaConsumer<byte[], byte[]> consumer) {
        while (!Shutdown.isRequested()) {
            if (consumer.poll(POLL_TIMEOUT).isEmpty()) {
                continue;
            }
            try {
                consumer.commitSync();
            } catch (CommitFailedException | RebalanceInProgressException | RetriableException error) {
                System.err.println("commit failed: " + error);
            }
        }
    }

    private static void copy(String servers, KafkaConsumer<byte[], byte[]> consumer) {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "transactional.id", "worker-" + System.getenv("CHAOS_INSTANCE"));
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            while (!Shutdown.isRequested()) {
                var records = consumer.poll(POLL_TIMEOUT);
                if (!records.isEmpty()) {
                    copyInTransaction(records, consumer, producer);
                }
            }
        }
    }

    private static void copyInTransaction(
            ConsumerRecords<byte[], byte[]> records, KafkaConsumer<byte[], byte[]> consumer, KafkaProducer<byte[], byte[]> producer) {
        producer.beginTransaction();
        try {
            for (var record : records) {
                producer.send(new ProducerRecord<>("invoices", record.key(), record.value()));
            }
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            producer.commitTransaction();
        } catch (ProducerFencedException | OutOfOrderSequenceException fatal) {
            throw fatal;
        } catch (KafkaException error) {
            System.err.println("aborting: " + error);
            producer.abortTransaction();
            for (var partition : records.partitions()) {
                if (consumer.assignment().contains(partition)) {
                    consumer.seek(partition, records.records(partition).get(0).offset());
                }
            }
        }
    }
}
