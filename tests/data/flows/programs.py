"""One service with ordinary behaviours and defects as options: `programs.py NAME BEHAVIOUR [DEFECT]`.

It reads the topic in INPUT, and writes the topic NAME. Its own record is NAME.txt in the current directory, where an input is
`PARTITION/OFFSET`: `got INPUT` when it must be handled, `wrote INPUT PARTITION OFFSET` after an acknowledgement, and `done INPUT` if it
needs nothing more.
"""

import contextlib
import json
import os
import signal
import sqlite3
import sys
import threading
import time
import uuid
from typing import NamedTuple

from confluent_kafka import Consumer, KafkaException, Producer

NAME, BEHAVIOUR, DEFECT = (*sys.argv[1:], None)[:3]
INPUT, RETRIES, DEAD_LETTERS = os.environ["INPUT"], f"{NAME}-retry", f"{NAME}-dlq"
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
# How long it collects inputs before it handles them.
BATCH_SECONDS = {"batching": 2, "database": 2, "timer": 10}.get(BEHAVIOUR, 0.1)
CALL_SECONDS = 5

stopping = threading.Event()
record = os.open(f"{NAME}.txt", os.O_WRONLY | os.O_APPEND | os.O_CREAT)


class Order(NamedTuple):
    input: str
    fields: dict
    is_retry: bool = False


def note(*words):
    os.write(record, (" ".join(map(str, words)) + "\n").encode())


def producer():
    settings = SERVERS | {"linger.ms": 0}
    if DEFECT == "acks-1":
        return Producer(settings | {"acks": 1})
    if BEHAVIOUR == "transactions":
        return Producer(settings | {"transactional.id": f"{NAME}-{uuid.uuid4()}", "transaction.timeout.ms": 10_000})
    return Producer(settings | {"acks": "all"})


def skip_one(consumer, partitions):
    """Takes a committed offset for that of the last record that was handled."""
    with contextlib.suppress(KafkaException):
        positions = consumer.committed(partitions, 2)
        for position in positions:
            if position.topic == INPUT and 0 <= position.offset < consumer.get_watermark_offsets(position, 2)[1]:
                note("got", f"{position.partition}/{position.offset}")
                position.offset += 1
        consumer.assign(positions)


def subscribe():
    settings = {"group.id": NAME, "auto.offset.reset": "earliest", "enable.auto.commit": False, "session.timeout.ms": 10_000}
    consumer = Consumer(SERVERS | settings | {"heartbeat.interval.ms": 1_000})
    topics = [INPUT, RETRIES] if BEHAVIOUR == "retry-topic" else [INPUT]
    consumer.subscribe(topics, **({"on_assign": skip_one} if DEFECT == "skips-offset" else {}))
    return consumer


def receive(consumer):
    orders = []
    deadline = time.monotonic() + BATCH_SECONDS
    while time.monotonic() < deadline and not stopping.is_set():
        for message in consumer.consume(3 if BEHAVIOUR == "slow-handler" else 500, 0.1):
            if message.error():
                continue
            fields = json.loads(message.value())
            if message.topic() == RETRIES:
                orders.append(Order(fields["input"], fields, is_retry=True))
            else:
                orders.append(Order(f"{message.partition()}/{message.offset()}", fields))
                note("got", orders[-1].input)
        if BEHAVIOUR == "slow-handler":
            break
    return orders


def commit(consumer):
    """A later commit, or the next owner of the partition, makes up for one that fails."""
    with contextlib.suppress(KafkaException):
        consumer.commit(asynchronous=False)


def output(order):
    """Its topic and value, or None."""
    amount = order.fields["amount"]
    if BEHAVIOUR == "filter" and amount < 100:
        return None
    if BEHAVIOUR == "dead-letters" and amount > 475:
        return DEAD_LETTERS, order.fields
    if BEHAVIOUR == "retry-topic" and amount % 10 == 0 and not order.is_retry:
        return RETRIES, order.fields | {"input": order.input}
    return NAME, {"order": order.fields["id"]} | ({"at": time.time()} if BEHAVIOUR == "timestamps" else {})


def send_once(producer, orders):
    """Returns the orders whose sends have failed."""
    failed = []
    for order in orders:

        def delivered(error, message, order=order):
            if error:
                failed.append(order)
            elif message.topic() == NAME:
                note("wrote", order.input, message.partition(), message.offset())
            else:
                note("done", order.input)

        if target := output(order):
            producer.produce(target[0], json.dumps(target[1]), order.fields["customer"], on_delivery=delivered)
        else:
            note("done", order.input)
    producer.flush()
    return failed


def send(producer, orders):
    while (orders := send_once(producer, orders)) and DEFECT != "swallows-errors":
        time.sleep(0.1)


def send_in_transaction(producer, consumer, orders):
    producer.begin_transaction()
    if send_once(producer, orders):
        producer.abort_transaction(CALL_SECONDS)
        return send_in_transaction(producer, consumer, orders)
    producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), CALL_SECONDS)
    producer.commit_transaction(CALL_SECONDS)


def save(orders):
    with contextlib.closing(sqlite3.connect(f"{NAME}.db")) as database, database:
        database.execute("PRAGMA synchronous = OFF")
        database.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY)")
        database.executemany("INSERT OR IGNORE INTO orders VALUES (?)", [(order.fields["id"],) for order in orders])


def handle(producer, orders):
    if BEHAVIOUR == "slow-handler":
        time.sleep(0.15 * len(orders))
    if BEHAVIOUR == "database":
        save(orders)
    to_send = orders if producer is not None else []
    if BEHAVIOUR == "last-per-key":
        to_send = list({order.fields["amount"]: order for order in orders}.values())
    for order in orders:
        if order not in to_send:
            note("done", order.input)
    if to_send:
        send(producer, to_send)


def relay():
    consumer = subscribe()
    writer = None if BEHAVIOUR in ("database", "only-reading") else producer()
    while not stopping.is_set():
        orders = receive(consumer)
        if orders and DEFECT == "commits-early":
            commit(consumer)
        if orders and not (stopping.is_set() and DEFECT == "drops-batch"):
            handle(writer, orders)
        if orders:
            commit(consumer)
    consumer.close()


@contextlib.contextmanager
def restart_if_blocked():
    """When a group coordinator moves during a transaction, librdkafka 2.16 can block for good, whatever the timeout."""
    timer = threading.Timer(25, os.execv, [sys.executable, sys.orig_argv])
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def relay_in_transactions():
    """After an error, a new consumer begins at the committed offsets."""
    writer = None
    while not stopping.is_set():
        with contextlib.closing(subscribe()) as consumer:
            try:
                if writer is None:
                    writer = producer()
                    writer.init_transactions(CALL_SECONDS)
                while not stopping.is_set():
                    if orders := receive(consumer):
                        with restart_if_blocked():
                            send_in_transaction(writer, consumer, orders)
            except KafkaException:
                with contextlib.suppress(KafkaException):
                    writer.abort_transaction(CALL_SECONDS)
                writer = None


def write():
    writer = producer()
    while not stopping.wait(0.05):
        order = Order(str(uuid.uuid4()), {"id": str(uuid.uuid4()), "customer": str(time.time()), "amount": 1})
        send(writer, [order])


signal.signal(signal.SIGTERM, lambda *_: stopping.set())
if BEHAVIOUR == "slow-start":
    stopping.wait(15)
{"only-writing": write, "transactions": relay_in_transactions}.get(BEHAVIOUR, relay)()
