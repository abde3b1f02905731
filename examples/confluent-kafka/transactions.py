"""Writes transactions of one second, and aborts every second one. Those records are reported as failed in advance."""

import itertools
import json
import os
import signal
import sys
import threading
import time

from confluent_kafka import Producer


def report(name: str, topic: str, values: list[str]) -> None:
    for value in values:
        print(json.dumps({"name": name, "topic": topic, "value": value}), flush=True)


def main() -> None:
    servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS")
    if not servers or len(sys.argv) != 2:
        sys.exit("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... transactions.py TOPIC")
    topic = sys.argv[1]

    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())

    producer = Producer({"bootstrap.servers": servers, "transactional.id": topic})
    producer.init_transactions()
    for first in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count(0, 10)):
        values = [f"{os.getpid()}.{first + index}" for index in range(10)]
        commits = first % 20 == 0
        if not commits:
            report("producer_send_error", topic, values)
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, key=value, value=value)
            time.sleep(0.1)
        producer.flush()
        if commits:
            producer.commit_transaction()
            report("producer_send_success", topic, values)
        else:
            producer.abort_transaction()


if __name__ == "__main__":
    main()
