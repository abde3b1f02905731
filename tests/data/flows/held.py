"""Copies `orders` to `invoices`, one transaction per record, and commits every offset. It aborts each tenth transaction.

From the 45th record on, the open transaction of a second producer hides all outputs. It prints the fate of each input.
"""

import os
import signal
import threading

from confluent_kafka import Consumer, Producer

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
HIDDEN_FROM = 45

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
consumer = Consumer(SERVERS | {"group.id": "held", "auto.offset.reset": "earliest", "enable.auto.commit": False})
consumer.subscribe(["orders"])
writer, holder = (Producer(SERVERS | {"transactional.id": name, "transaction.timeout.ms": 600_000}) for name in ["writer", "holder"])
writer.init_transactions()
holder.init_transactions()

count = 0
while not stopping.is_set():
    record = consumer.poll(0.1)
    if record is None or record.error():
        continue
    count += 1
    if count == HIDDEN_FROM:
        holder.begin_transaction()
        holder.produce("invoices", b"no input")
        holder.flush()
    writer.begin_transaction()
    writer.produce("invoices", record.value())
    writer.flush()
    if count % 10 == 0:
        writer.abort_transaction()
        print("aborted", count, flush=True)
    else:
        writer.commit_transaction()
        print("visible" if count < HIDDEN_FROM else "hidden", count, flush=True)
    consumer.commit(record, asynchronous=False)
