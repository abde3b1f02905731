package io.kafkachaos.client;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;

/** Standard output, line by line. */
final class Output {
    private static final FileOutputStream OUT = new FileOutputStream(FileDescriptor.out);

    /** Writes a whole line. Blocks while nobody reads; whoever started this program has gone if it fails, and so does this program. */
    void write(Json json) {
        try {
            byte[] line = json.line().getBytes(StandardCharsets.UTF_8);
            synchronized (OUT) {
                OUT.write(line);
            }
        } catch (IOException gone) {
            Runtime.getRuntime().halt(Main.NOBODY_LISTENS);
        }
    }
}
