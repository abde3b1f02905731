"""Produces numbered records with confluent-kafka's default settings."""

import json
import os
import signal
import sys
import threading
import time
from functools import partial

from confluent_kafka import KafkaError, KafkaException, Message, Producer


def report(**event: object) -> None:
    print(json.dumps(event, separators=(",", ":")), flush=True)


def on_delivery(value: str, error: KafkaError | None, message: Message) -> None:
    if error is None:
        report(name="producer_send_success", topic=message.topic(), partition=message.partition(), offset=message.offset(), value=value)
    else:
        report(name="producer_send_error", topic=message.topic(), value=value, message=str(error))


def main() -> None:
    servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS")
    if not servers or len(sys.argv) not in (2, 3):
        sys.exit("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... producer.py TOPIC [RECORDS_PER_SECOND]")
    topic = sys.argv[1]
    rate = float(sys.argv[2]) if len(sys.argv) == 3 else 20

    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())

    producer = Producer({"bootstrap.servers": servers})
    start = time.monotonic()
    counter = 0
    while not stopping.is_set():
        value = f"{os.getpid()}.{counter}"
        try:
            producer.produce(topic, key=value, value=value, on_delivery=partial(on_delivery, value))
        except (BufferError, KafkaException) as error:
            report(name="producer_send_error", topic=topic, value=value, message=str(error))
        counter += 1
        producer.poll(0)
        stopping.wait(max(0.0, start + counter / rate - time.monotonic()))
    producer.flush()


if __name__ == "__main__":
    main()
