"""A check: the last count of each customer must equal the number of that customer's orders."""

import json
import os
import sys
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition

TOPIC = "order-counts"


def last_counts() -> Counter[str]:
    consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "check", "enable.partition.eof": True})
    unfinished = set(consumer.list_topics(TOPIC, timeout=30).topics[TOPIC].partitions)
    consumer.assign([TopicPartition(TOPIC, partition, OFFSET_BEGINNING) for partition in unfinished])
    counts: Counter[str] = Counter()
    while unfinished:
        for message in consumer.consume(timeout=1):
            error = message.error()
            if error is None:
                counts[(message.key() or b"").decode()] = int(message.value() or 0)
            elif error.code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())
            else:
                raise KafkaException(error)
    return counts


def main() -> None:
    with open(os.environ["CHAOS_INPUTS"], encoding="utf-8") as lines:
        expected = Counter(order["key"] for order in map(json.loads, lines) if order["is_read"])
    counts = last_counts()
    print(f"{expected.total()} orders, {counts.total()} counted")
    sys.exit(0 if counts == expected else 1)


if __name__ == "__main__":
    main()
