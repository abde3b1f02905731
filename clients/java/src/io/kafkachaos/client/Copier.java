package io.kafkachaos.client;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TransactionAbortedException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The producing half of a consume-transform-produce member, with or without transactions. */
final class Copier {
    private final Properties config;
    private final String keyPrefix;
    private final String topic;
    private final Transactions spec;
    /** The input of the open transaction; empty if there is none. */
    private final Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
    private KafkaProducer<byte[], byte[]> producer;
    private volatile Exception undelivered;
    private long beganNanos;
    private long count;
    private boolean commits;
    /** The outcome of the last transaction, until {@link #mustRewind} has acted on it. */
    private String last = Transactions.COMMITTED;

    Copier(Properties settings) {
        config = Member.section(settings, "producer.");
        keyPrefix = "chaos-copy/" + settings.getProperty("group") + "/";
        topic = settings.getProperty("output");
        spec = Transactions.of(settings);
        connect();
    }

    /** Initialising fences any earlier producer with the same ID and completes its transaction. */
    private void connect() {
        producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        if (spec != null) {
            Transactions.retry(producer::initTransactions);
        }
    }

    void copy(List<ConsumerRecord<byte[], byte[]>> records) {
        if (spec == null) {
            records.forEach(this::send);
            return;
        }
        try {
            if (offsets.isEmpty()) {
                beganNanos = System.nanoTime();
                commits = !spec.aborts(count++);
                producer.beginTransaction();
            }
            records.forEach(this::send);
        } catch (KafkaException failed) {
            commits = false;
            MemberEvents.error(failed);
        }
        offsets.putAll(Member.nextOffsets(records));
    }

    private void send(ConsumerRecord<byte[], byte[]> record) {
        byte[] key = (keyPrefix + record.topic() + "/" + record.partition() + "/" + record.offset()).getBytes(StandardCharsets.UTF_8);
        producer.send(new ProducerRecord<>(topic, key, record.value()), (metadata, error) -> {
            if (error != null) {
                undelivered = error;
            }
        });
    }

    /** Without transactions, offsets may be committed only after every copy is acknowledged. */
    void flush() {
        if (spec == null) {
            producer.flush();
            if (undelivered != null) {
                throw new KafkaException("cannot write to " + topic, undelivered);
            }
        }
    }

    /** Ends the open transaction, if any, together with the offsets of its input. */
    void end(Consumer<?, ?> consumer, boolean mayCommit) {
        if (offsets.isEmpty()) {
            return;
        }
        boolean triesCommit = commits && mayCommit;
        Exception error = triesCommit ? sendOffsets(consumer) : null;
        try {
            last = Transactions.end(producer, triesCommit && error == null);
            error = error == null && last.equals(Transactions.ABORTED) ? new TransactionAbortedException() : error;
        } catch (KafkaException | IllegalStateException fatal) {
            last = Transactions.INDETERMINATE;
            error = fatal;
        }
        if (triesCommit) {
            MemberEvents.report(MemberEvents.committed(offsets, error));
        }
        Json ended = MemberEvents.event("transaction_ended").name("outcome").text(last);
        MemberEvents.report(ended.name("durationUs").number(MemberEvents.microsSince(beganNanos)));
        offsets.clear();
    }

    private Exception sendOffsets(Consumer<?, ?> consumer) {
        MemberEvents.committing();
        try {
            producer.sendOffsetsToTransaction(Map.copyOf(offsets), consumer.groupMetadata());
            return null;
        } catch (KafkaException failed) {
            return failed;
        }
    }

    /** Ends a transaction that is due. Returns whether the consumer must return to its committed offsets. */
    boolean mustRewind(Consumer<?, ?> consumer) {
        if (spec != null && System.nanoTime() - beganNanos >= spec.durationNanos()) {
            end(consumer, true);
        }
        if (last.equals(Transactions.INDETERMINATE)) {
            producer.close(Duration.ZERO);
            connect();
        }
        boolean must = !last.equals(Transactions.COMMITTED);
        last = Transactions.COMMITTED;
        return must;
    }
}
