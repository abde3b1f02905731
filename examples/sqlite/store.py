"""Stores orders in SQLite, in batches. As it stands it loses some in a crash; docs/tutorial.md finds that and fixes it."""

import json
import os
import signal
import sqlite3
import threading
import time

from confluent_kafka import Consumer

BATCH_SECONDS = 8

CONFIG = {
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "group.id": "store",
    "auto.offset.reset": "earliest",
    "session.timeout.ms": 6000,
    "enable.auto.commit": True,
    "auto.commit.interval.ms": 1000,
}


class Store:
    def __init__(self) -> None:
        self.database = sqlite3.connect("shop.db")
        self.database.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, customer TEXT, amount INTEGER)")
        self.consumer = Consumer(CONFIG)
        self.batch: list[dict[str, object]] = []

    def save(self) -> None:
        if not self.batch:
            return
        with self.database:
            self.database.executemany("INSERT OR IGNORE INTO orders VALUES (:id, :customer, :amount)", self.batch)
        self.batch.clear()
        self.consumer.commit()

    def run(self, stopping: threading.Event) -> None:
        self.consumer.subscribe(["orders"], on_revoke=lambda *_: self.save())
        while not stopping.is_set():
            save_at = time.monotonic() + BATCH_SECONDS
            while time.monotonic() < save_at and not stopping.is_set():
                message = self.consumer.poll(0.2)
                if message is not None and message.error() is None:
                    self.batch.append(json.loads(message.value() or b""))
            self.save()
        self.consumer.close()


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    Store().run(stopping)


if __name__ == "__main__":
    main()
