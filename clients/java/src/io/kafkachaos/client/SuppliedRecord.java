package io.kafkachaos.client;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.HexFormat;
import java.util.zip.CRC32C;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.SerializationException;

/** A record that chaos has made from a template or a file. {@code src/engine/java/supply.rs} has the format of its line. */
final class SuppliedRecord {
    static final String ID_HEADER = "chaos-id";
    /** Where the scheduled send time is in that header. */
    private static final int DUE_START = 37;
    private static final int DUE_DIGITS = 12;

    /** The ID, the key, the value, and the names and values of the headers. Empty if the record could not be made. */
    private final byte[][] fields;

    /** @param words those of the whole line */
    SuppliedRecord(String[] words) {
        fields = Arrays.stream(words).skip(2).map(word -> word.equals("-") ? null : Base64.getDecoder().decode(word)).toArray(byte[][]::new);
    }

    ProducerRecord<byte[], byte[]> toRecord(String topic, long dueSinceSteadyMicros) {
        if (fields.length == 0) {
            throw new SerializationException("the record cannot be made from its template or file");
        }
        ProducerRecord<byte[], byte[]> record = new ProducerRecord<>(topic, fields[1], fields[2]);
        for (int name = 3; name < fields.length; name += 2) {
            record.headers().add(new String(fields[name], StandardCharsets.UTF_8), fields[name + 1]);
        }
        if (fields[0] != null) {
            record.headers().add(ID_HEADER, idHeader(new String(fields[0], StandardCharsets.US_ASCII), dueSinceSteadyMicros, fields[2]));
        }
        return record;
    }

    /** See {@code src/load/id.rs}. */
    static byte[] idHeader(String id, long dueMicros, byte[] value) {
        String start = id + "." + HexFormat.of().toHexDigits(dueMicros, DUE_DIGITS);
        CRC32C checksum = new CRC32C();
        if (value != null) {
            checksum.update(value);
        }
        checksum.update(start.getBytes(StandardCharsets.US_ASCII));
        return (start + "." + HexFormat.of().toHexDigits((int) checksum.getValue())).getBytes(StandardCharsets.US_ASCII);
    }

    /** The scheduled send time in an ID header; {@code null} if it is malformed. */
    static Long dueMicros(byte[] header) {
        if (header == null || header.length < DUE_START + DUE_DIGITS) {
            return null;
        }
        String digits = new String(header, DUE_START, DUE_DIGITS, StandardCharsets.US_ASCII);
        return digits.chars().allMatch(HexFormat::isHexDigit) ? HexFormat.fromHexDigitsToLong(digits) << 16 >> 16 : null;
    }
}
