/** Lets a main loop finish its work after SIGTERM. */
final class Shutdown {
    private static volatile boolean isRequested;

    private Shutdown() {}

    /** Runs the loop, and exits with 0 if it ends after a signal. The JVM would otherwise exit with 143. */
    static void after(Runnable loop) {
        Thread main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            isRequested = true;
            try {
                main.join();
            } catch (InterruptedException interrupted) {
                Thread.currentThread().interrupt();
            }
        }));
        try {
            loop.run();
        } catch (RuntimeException error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }

    static boolean isRequested() {
        return isRequested;
    }
}
