"""Six services, each with a planted bug and a corrected twin: `service.py KIND bug|fixed`.

Each prints `got ID` before it can commit an input, and `wrote ID` when a broker has acknowledged an output. The others write to a file
or a database in the current directory, which is their own record.
"""

import contextlib
import json
import os
import queue
import signal
import sqlite3
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

KIND, HAS_BUG = sys.argv[1], sys.argv[2] == "bug"
NAME = f"{KIND}-{sys.argv[2]}"
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
stopping = threading.Event()


def subscribe(topic, config=None):
    defaults = {"group.id": NAME, "auto.offset.reset": "earliest", "session.timeout.ms": 6000, "enable.auto.commit": False}
    consumer = Consumer(SERVERS | defaults | (config or {}))
    consumer.subscribe([topic])
    return consumer


def is_order(message):
    try:
        return message.error() is None and "id" in json.loads(message.value())
    except ValueError:
        return False


def receive(consumer, timeout=0.1):
    return [message for message in consumer.consume(1000, timeout) if is_order(message)]


def commit(consumer, **which):
    """A later commit, or the next owner of the partition, makes up for one that fails."""
    with contextlib.suppress(KafkaException):
        consumer.commit(asynchronous=False, **which)


def store(consumer, message):
    """It fails if the partition has gone to another member."""
    with contextlib.suppress(KafkaException):
        consumer.store_offsets(message)


def order_id(message):
    found = json.loads(message.value())["id"]
    print("got", found, flush=True)
    return found


def append(ids):
    with open(f"{NAME}.txt", "a") as file:
        file.write("".join(f"{one}\n" for one in ids))


def send(producer, one, on_error=lambda _: None):
    def delivered(error, _):
        if error:
            on_error(one)
        else:
            print("wrote", one, flush=True)

    producer.produce(NAME, json.dumps({"order": one}), on_delivery=delivered)


def commit_first():
    """Takes a second over each batch, and commits it before that."""
    consumer = subscribe("orders")
    while not stopping.is_set():
        ids = [order_id(message) for message in receive(consumer, 0.001)]
        if ids and HAS_BUG:
            commit(consumer)
        time.sleep(1)
        append(ids)
        if ids and not HAS_BUG:
            commit(consumer)
    consumer.close()


def queued():
    """A worker thread takes each order from a queue 2 s later. Offsets are stored when an order is received."""
    consumer = subscribe("orders", {"enable.auto.commit": True, "auto.commit.interval.ms": 200, "enable.auto.offset.store": False})
    waiting = queue.Queue()

    def work():
        for due, one, message in iter(waiting.get, None):
            time.sleep(max(0, due - time.monotonic()))
            append([one])
            if not HAS_BUG:
                store(consumer, message)

    worker = threading.Thread(target=work)
    worker.start()
    while not stopping.is_set():
        for message in receive(consumer):
            waiting.put((time.monotonic() + 2, order_id(message), message))
            if HAS_BUG:
                store(consumer, message)
    waiting.put(None)
    worker.join()
    consumer.close()


def swallowing():
    """Commits although a send has failed."""
    consumer, producer = subscribe("orders"), Producer(SERVERS | {"retries": 0})
    while not stopping.is_set():
        unsent = ids = [order_id(message) for message in receive(consumer)]
        while unsent:
            failed = []
            for one in unsent:
                send(producer, one, failed.append)
            producer.flush()
            unsent = [] if HAS_BUG else failed
            time.sleep(0.1 if unsent else 0)
        if ids:
            commit(consumer)
    consumer.close()


def unflushed():
    """Flushes and commits every 2 s, before it takes more. At its exit it only commits."""
    consumer, producer = subscribe("orders"), Producer(SERVERS | {"linger.ms": 60000})
    unconfirmed = 0
    while not stopping.is_set():
        producer.flush()
        if unconfirmed:
            commit(consumer)
        unconfirmed = 0
        for message in receive(consumer, 2):
            send(producer, order_id(message))
            unconfirmed += 1
    if not HAS_BUG:
        producer.flush()
    if unconfirmed:
        commit(consumer)
    consumer.close()
    os._exit(0)


def inserting():
    """Inserts a row for each record, without a unique key."""
    consumer, database = subscribe("orders"), sqlite3.connect(f"{NAME}.db")
    database.execute("PRAGMA synchronous = OFF")
    database.execute(f"CREATE TABLE IF NOT EXISTS orders (id TEXT {'' if HAS_BUG else 'PRIMARY KEY'})")
    while not stopping.is_set():
        rows = [(order_id(message),) for message in receive(consumer)]
        if rows:
            with database:
                database.executemany("INSERT OR IGNORE INTO orders VALUES (?)", rows)
            commit(consumer)
    consumer.close()


def looping():
    """Goes back to a record that it cannot parse, instead of sending it to a dead-letter topic."""
    consumer, producer = subscribe("fragile"), Producer(SERVERS | {"linger.ms": 0})
    while not stopping.is_set():
        message = consumer.poll(0.1)
        if message is None or message.error():
            continue
        try:
            send(producer, order_id(message))
        except ValueError:
            if HAS_BUG:
                consumer.seek(TopicPartition(message.topic(), message.partition(), message.offset()))
                time.sleep(0.5)
                continue
            producer.produce("rejected", message.value())
        producer.flush()
        commit(consumer, message=message)
    consumer.close()


signal.signal(signal.SIGTERM, lambda *_: stopping.set())
globals()[KIND]()
