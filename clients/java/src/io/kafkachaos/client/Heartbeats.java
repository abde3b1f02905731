package io.kafkachaos.client;

import java.util.concurrent.atomic.AtomicLong;

/** Ends the program when chaos is silent, because nothing watches the brokers' disks then. */
final class Heartbeats {
    private static final int EXIT_SILENT = 4;
    /** Silence is counted in ticks, so that it does not grow while this JVM is paused. */
    private static final long TICK_MILLIS = 100;

    private final AtomicLong silenceMillis = new AtomicLong();
    private Thread watcher;

    /** Any line of input counts. */
    void received() {
        silenceMillis.set(0);
    }

    void require(long withinMillis) {
        if (watcher == null) {
            watcher = new Thread(() -> watch(withinMillis), "heartbeats");
            watcher.setDaemon(true);
            watcher.start();
        }
    }

    private void watch(long withinMillis) {
        try {
            do {
                Thread.sleep(TICK_MILLIS);
            } while (silenceMillis.addAndGet(TICK_MILLIS) < withinMillis);
        } catch (InterruptedException interrupted) {
            throw new IllegalStateException(interrupted);
        } finally {
            Runtime.getRuntime().halt(EXIT_SILENT);
        }
    }
}
