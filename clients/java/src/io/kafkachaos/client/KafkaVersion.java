package io.kafkachaos.client;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.Objects;
import java.util.Properties;
import org.apache.kafka.common.KafkaException;

/** The version of kafka-clients. Kafka's own reader, {@code AppInfoParser}, is not public API and changed its package in 4.4. */
final class KafkaVersion {
    private static final String RESOURCE = "/kafka/kafka-version.properties";

    private KafkaVersion() {}

    static String read() {
        Properties properties = new Properties();
        try (InputStream stream = KafkaException.class.getResourceAsStream(RESOURCE)) {
            properties.load(Objects.requireNonNull(stream, "kafka-clients has no " + RESOURCE));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        return Objects.requireNonNull(properties.getProperty("version"), RESOURCE + " has no version").trim();
    }
}
