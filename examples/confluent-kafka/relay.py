"""Copies one topic to another exactly once, and logs the time of each transaction that commits."""

import os
import signal
import sys
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, Producer


def copy(messages: list[Message], target: str, consumer: Consumer, producer: Producer) -> None:
    for message in messages:
        producer.produce(target, key=message.key(), value=message.value())
    producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
    producer.commit_transaction()


def rewind(consumer: Consumer) -> None:
    for partition in consumer.committed(consumer.assignment()):
        if partition.offset < 0:
            partition.offset = OFFSET_BEGINNING
        consumer.seek(partition)


def main() -> None:
    servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS")
    if not servers or len(sys.argv) != 3:
        sys.exit("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... relay.py SOURCE TARGET")
    source, target = sys.argv[1:]

    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())

    instance = os.environ.get("CHAOS_INSTANCE", "0")
    producer = Producer({"bootstrap.servers": servers, "transactional.id": f"{target}-{instance}"})
    producer.init_transactions()
    consumer = Consumer({"bootstrap.servers": servers, "group.id": target, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([source])
    while not stopping.is_set():
        messages = [message for message in consumer.consume(100, 0.5) if message.error() is None]
        if not messages:
            continue
        producer.begin_transaction()
        try:
            copy(messages, target, consumer, producer)
            print(f"{time.time():.3f} committed {len(messages)}", flush=True)
        except KafkaException as error:
            if error.args[0].fatal():
                raise
            print(f"{time.time():.3f} aborting: {error}", flush=True)
            producer.abort_transaction()
            rewind(consumer)
    consumer.close()


if __name__ == "__main__":
    main()
