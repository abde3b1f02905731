package io.kafkachaos.client;

import java.util.Properties;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;

/** A group's {@code transaction} table, and transaction calls with the retries that the producer's documentation prescribes. */
record Transactions(long durationNanos, double abortRatio, String timeoutMillis) {
    static final String COMMITTED = "committed";
    static final String ABORTED = "aborted";
    static final String INDETERMINATE = "indeterminate";

    /** Returns {@code null} for a group without transactions. */
    static Transactions of(Properties settings) {
        String duration = settings.getProperty("transaction.duration");
        if (duration == null) {
            return null;
        }
        double abortRatio = Double.parseDouble(settings.getProperty("transaction.abort-ratio"));
        return new Transactions(Long.parseLong(duration), abortRatio, settings.getProperty("transaction.timeout"));
    }

    /** Whether the transaction with this number, from 0, is to be aborted. */
    boolean aborts(long number) {
        return Math.floor((number + 1) * abortRatio) > Math.floor(number * abortRatio);
    }

    /** A call that has timed out continues in the background, and only the same call may follow it. */
    static void retry(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException again) {
                System.err.println("retrying: " + again);
            }
        }
    }

    /** Commits or aborts. It flushes first, so that aborted records reach the log. After an exception the producer is unusable. */
    static String end(Producer<?, ?> producer, boolean commits) {
        producer.flush();
        if (commits) {
            try {
                retry(producer::commitTransaction);
                return COMMITTED;
            } catch (KafkaException failed) {
                // If the error is fatal, aborting throws too.
                System.err.println("aborting: " + failed);
            }
        }
        retry(producer::abortTransaction);
        return ABORTED;
    }
}
