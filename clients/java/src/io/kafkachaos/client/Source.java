package io.kafkachaos.client;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.TopicPartition;

/** One consuming client. Only one thread at a time may use it. */
interface Source {
    Duration POLL = Duration.ofMillis(50);

    ConsumerRecords<byte[], byte[]> poll();

    /** The sum of its positions. */
    long position();

    /** {@link Client#UNKNOWN} if it is not known. */
    long lag();

    Map<MetricName, ? extends Metric> metrics();

    /** The highest value among its metrics of this name; 0 without any. */
    default long metric(String name) {
        return metrics().values().stream().filter(metric -> metric.metricName().name().equals(name)).map(Client::value)
            .mapToLong(value -> value == null ? 0 : value.longValue()).max().orElse(0);
    }

    /** A {@link KafkaConsumer} without a group. */
    final class Assigned implements Source {
        private final KafkaConsumer<byte[], byte[]> consumer;
        private final Map<TopicPartition, Long> positions = new HashMap<>();
        private long position;

        Assigned(Properties config, List<TopicPartition> partitions, boolean fromEnd) {
            consumer = new KafkaConsumer<>(config);
            consumer.assign(partitions);
            if (fromEnd) {
                consumer.seekToEnd(partitions);
            } else {
                consumer.seekToBeginning(partitions);
            }
            partitions.forEach(partition -> move(partition, consumer.position(partition)));
        }

        @Override
        public ConsumerRecords<byte[], byte[]> poll() {
            ConsumerRecords<byte[], byte[]> records = consumer.poll(POLL);
            for (TopicPartition partition : records.partitions()) {
                List<ConsumerRecord<byte[], byte[]>> ofPartition = records.records(partition);
                move(partition, ofPartition.get(ofPartition.size() - 1).offset() + 1);
            }
            if (records.isEmpty()) {
                // A position also moves past transaction markers. A known lag means that the position is known without a request.
                consumer.assignment().stream().filter(partition -> consumer.currentLag(partition).isPresent())
                    .forEach(partition -> move(partition, consumer.position(partition)));
            }
            return records;
        }

        private void move(TopicPartition partition, long offset) {
            Long before = positions.put(partition, offset);
            position += offset - (before == null ? 0 : before);
        }

        @Override
        public long position() {
            return position;
        }

        @Override
        public long lag() {
            return positions.keySet().stream().map(consumer::currentLag).flatMapToLong(OptionalLong::stream)
                .reduce(Long::sum).orElse(Client.UNKNOWN);
        }

        @Override
        public Map<MetricName, ? extends Metric> metrics() {
            return consumer.metrics();
        }
    }

    /** A {@code KafkaShareConsumer} with implicit acknowledgement. This program is also compiled against clients that lack the class. */
    final class Shared implements Source {
        private final Object consumer;
        private final Method poll;
        private final Method metrics;
        private long records;

        Shared(Properties config, List<String> topics) {
            try {
                Class<?> type = Class.forName("org.apache.kafka.clients.consumer.KafkaShareConsumer");
                consumer = type.getConstructor(Properties.class).newInstance(config);
                type.getMethod("subscribe", Collection.class).invoke(consumer, topics);
                poll = type.getMethod("poll", Duration.class);
                metrics = type.getMethod("metrics");
            } catch (ReflectiveOperationException failed) {
                throw unwrapped(failed);
            }
        }

        @Override
        public ConsumerRecords<byte[], byte[]> poll() {
            ConsumerRecords<byte[], byte[]> polled = call(poll, POLL);
            records += polled.count();
            return polled;
        }

        @Override
        public long position() {
            return records;
        }

        @Override
        public long lag() {
            return Client.UNKNOWN;
        }

        @Override
        public Map<MetricName, ? extends Metric> metrics() {
            return call(metrics);
        }

        @SuppressWarnings("unchecked")
        private <T> T call(Method method, Object... arguments) {
            try {
                return (T) method.invoke(consumer, arguments);
            } catch (ReflectiveOperationException failed) {
                throw unwrapped(failed);
            }
        }

        private static KafkaException unwrapped(ReflectiveOperationException failed) {
            return new KafkaException(failed instanceof InvocationTargetException ? failed.getCause() : failed);
        }
    }
}
