package io.kafkachaos.client;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.zip.CRC32C;

/** Values and keys of one producer's records: those of the native load ({@code src/load/payload.rs}, {@code src/load/keys.rs}). */
final class Payload {
    private static final long GOLDEN = 0x9e3779b97f4a7c15L;
    /** Where each field of the header ends, the longest first: only whole fields are written. */
    private static final int[] FIELD_ENDS = {32, 28, 20, 16, 8, 4};
    /** Where the checksum is. */
    private static final int CHECKSUM_AT = 28;
    private static final int DUE_AT = 20;
    private static final int MAGIC = 'K' | 'C' << 8 | 'v' << 16 | '2' << 24;
    private static final VarHandle LONGS = MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.LITTLE_ENDIAN);
    /** In place of a due time: the value has none. */
    static final long UNDATED = Long.MIN_VALUE;

    private final int size;
    private final int producer;
    private final int groupHash;
    private final long seed;
    private final int keys;
    private final long firstKey;
    private final Profile profile;

    /** @param keys how many distinct keys; 0: records have none */
    Payload(int size, int keys, Profile profile, long planSeed, String group, int producer) {
        this.profile = profile;
        this.size = size;
        this.producer = producer;
        this.groupHash = Seeds.groupHash(group);
        this.seed = Seeds.payload(planSeed, group, producer);
        this.keys = keys;
        this.firstKey = keys == 0 ? 0 : Long.remainderUnsigned(seed, keys);
    }

    /** The key of the {@code round}-th record that the producer sends to a topic; {@code null} without keys. */
    byte[] key(long round) {
        if (keys == 0) {
            return null;
        }
        long hotBefore = (long) (round * profile.hotKeyRatio());
        boolean isHot = (long) ((round + 1) * profile.hotKeyRatio()) > hotBefore;
        return ("key-" + (isHot ? 0 : (firstKey + (round - hotBefore) % keys) % keys)).getBytes(StandardCharsets.US_ASCII);
    }

    /** The value of a record. The client keeps it until the record is sent, so each record has its own. */
    byte[] value(long sequence, long dueSinceSteadyMicros) {
        long state = seed ^ sequence * GOLDEN;
        int sizes = profile.maxValueBytes() - size + 1;
        byte[] value = new byte[size + (sizes > 1 ? (int) Long.remainderUnsigned(mix(state), sizes) : 0)];
        ByteBuffer header = ByteBuffer.allocate(FIELD_ENDS[0]).order(ByteOrder.LITTLE_ENDIAN);
        header.putInt(MAGIC).putInt(producer).putLong(sequence).putInt(groupHash);
        header.putLong(dueSinceSteadyMicros).putInt(0);
        int end = headerEnd(value.length);
        System.arraycopy(header.array(), 0, value, 0, end);
        fill(value, end, end + (int) Math.round((value.length - end) * profile.randomShare()), state);
        if (end == FIELD_ENDS[0]) {
            CRC32C checksum = new CRC32C();
            checksum.update(value, 0, CHECKSUM_AT);
            checksum.update(value, end, value.length - end);
            ByteBuffer.wrap(value).order(ByteOrder.LITTLE_ENDIAN).putInt(CHECKSUM_AT, (int) checksum.getValue());
        }
        return value;
    }

    private static int headerEnd(int size) {
        for (int end : FIELD_ENDS) {
            if (end <= size) {
                return end;
            }
        }
        return 0;
    }

    /** The due time in a value of any producer. */
    static long dueMicros(byte[] value) {
        boolean isDated = value != null && value.length >= CHECKSUM_AT && (int) (long) LONGS.get(value, 0) == MAGIC;
        return isDated ? (long) LONGS.get(value, DUE_AT) : UNDATED;
    }

    /** SplitMix64, eight bytes at a step. */
    private static void fill(byte[] bytes, int from, int to, long start) {
        long state = start + GOLDEN;
        int at = from;
        for (; at + Long.BYTES <= to; at += Long.BYTES, state += GOLDEN) {
            LONGS.set(bytes, at, mix(state));
        }
        for (long word = mix(state); at < to; at++, word >>>= 8) {
            bytes[at] = (byte) word;
        }
    }

    private static long mix(long state) {
        long word = (state ^ state >>> 30) * 0xbf58476d1ce4e5b9L;
        word = (word ^ word >>> 27) * 0x94d049bb133111ebL;
        return word ^ word >>> 31;
    }
}
