package io.kafkachaos.client;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;

/** Divides one producer's records into transactions. A thread ends each one while holding the lock that the sender needs. */
final class TransactionGate implements Runnable {
    private final Transactions spec;
    private final Producer<byte[], byte[]> producer;
    private final int index;
    private final Output output = new Output();
    private final Thread thread = new Thread(this, "transactions");
    private volatile boolean isClosing;
    /** Whether the sender may have waited here since it last asked. */
    private volatile boolean wasBusy;
    private boolean isInitialised;
    private KafkaException fatal;
    private long count;
    /** Of the open transaction; there is none while {@code records} is 0. */
    private long beganNanos;
    private long first;
    private long last;
    private long records;

    TransactionGate(Transactions spec, Producer<byte[], byte[]> producer, int index) {
        this.spec = spec;
        this.producer = producer;
        this.index = index;
        thread.setDaemon(true);
        thread.start();
    }

    synchronized void send(ProducerRecord<byte[], byte[]> record, Delivery delivery) {
        // Monitors are not fair, so a busy sender could starve the thread.
        endIfDue();
        if (fatal != null) {
            throw fatal;
        }
        if (!isInitialised) {
            wasBusy = true;
            producer.initTransactions();
            isInitialised = true;
        }
        if (records == 0) {
            producer.beginTransaction();
            beganNanos = System.nanoTime();
            first = delivery.sequence;
        }
        // A failed send makes the commit fail, so every record counts.
        last = delivery.sequence;
        records++;
        producer.send(record, delivery);
    }

    boolean takeWasBusy() {
        boolean was = wasBusy;
        wasBusy = false;
        return was;
    }

    @Override
    public synchronized void run() {
        try {
            while (!isClosing) {
                wait(5);
                endIfDue();
            }
            endIfDue();
        } catch (InterruptedException stopped) {
            Thread.currentThread().interrupt();
        }
    }

    private void endIfDue() {
        if (records == 0 || !isClosing && System.nanoTime() - beganNanos < spec.durationNanos()) {
            return;
        }
        report(Transactions.INDETERMINATE);
        try {
            report(Transactions.end(producer, !spec.aborts(count++)));
        } catch (KafkaException | IllegalStateException failed) {
            fatal = new KafkaException(Main.deepest(failed), failed);
        }
        records = 0;
        wasBusy = true;
    }

    private void report(String outcome) {
        Json json = new Json().name("transaction").open().number(index).open().number(first).number(last).number(records);
        output.write(json.text(outcome).number(TimeUnit.NANOSECONDS.toMicros(System.nanoTime() - beganNanos)).close().close());
    }

    /** Ends the last transaction, and returns what is left of the time. */
    Duration close(Duration timeout) {
        long began = System.nanoTime();
        isClosing = true;
        try {
            thread.join(Math.max(1, timeout.toMillis()));
        } catch (InterruptedException stopped) {
            Thread.currentThread().interrupt();
        }
        return Duration.ofNanos(Math.max(0, timeout.toNanos() - (System.nanoTime() - began)));
    }
}
