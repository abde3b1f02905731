package io.kafkachaos.client;

import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerInterceptor;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

/** Reports automatic commits, which have no callback: successes as an interceptor, and failures from the consumer's log. */
public final class AutoCommits implements ConsumerInterceptor<byte[], byte[]> {
    /** Whether a log line, with or without its arguments, reports a failed automatic commit. */
    static boolean isFailure(String format) {
        return format.contains("uto-commit") && format.contains(" failed");
    }

    static void failed() {
        MemberEvents.report(MemberEvents.event("offsets_committed").name("success").truth(false).name("error").text("AutoCommitFailed"));
    }

    @Override
    public void onCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {
        if (!offsets.isEmpty()) {
            MemberEvents.report(MemberEvents.committed(offsets, null));
        }
    }

    @Override
    public ConsumerRecords<byte[], byte[]> onConsume(ConsumerRecords<byte[], byte[]> records) {
        return records;
    }

    @Override
    public void configure(Map<String, ?> config) {
    }

    @Override
    public void close() {
    }
}
