"""Writes an invoice for each order to the topic KIND: `invoicing.py KIND`.

`auto-commit` commits orders whose invoices are not acknowledged yet, `acks-1` does not wait for replication, and `healthy` does neither.
The file KIND.txt gets `got ID` for each order, and `wrote ID PARTITION OFFSET` for each acknowledged invoice.
"""

import collections
import contextlib
import functools
import json
import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer

KIND = sys.argv[1]
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
COMMITS_EARLY = KIND == "auto-commit"

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
producer = Producer(SERVERS | ({"acks": 1} if KIND == "acks-1" else {"enable.idempotence": True}))
# The session must outlast the isolation of its coordinator, or the service would read nothing that it could lose.
group = {"group.id": KIND, "auto.offset.reset": "earliest", "session.timeout.ms": 30000, "enable.auto.offset.store": COMMITS_EARLY}
consumer = Consumer(SERVERS | group)
# The orders of each partition whose offsets are not stored yet, oldest first.
pending = collections.defaultdict(collections.deque)


def note(*words):
    with open(f"{KIND}.txt", "a") as file:
        print(*words, file=file)


def delivered(entry, error, invoice):
    if error:
        sys.exit(f"an invoice was not written: {error}")
    note("wrote", entry["id"], invoice.partition(), invoice.offset())
    entry["is_written"] = True
    orders = pending[entry["order"].partition()]
    while orders and orders[0]["is_written"]:
        # It fails if the offsets are stored automatically, or if the partition is no longer assigned.
        with contextlib.suppress(KafkaException):
            consumer.store_offsets(orders.popleft()["order"])


consumer.subscribe(["orders"])
while not stopping.is_set():
    producer.poll(0)
    order = consumer.poll(0.02)
    if order is None or order.error():
        continue
    entry = {"order": order, "id": json.loads(order.value())["id"], "is_written": False}
    note("got", entry["id"])
    pending[order.partition()].append(entry)
    producer.produce(KIND, json.dumps({"order": entry["id"]}), order.key(), on_delivery=functools.partial(delivered, entry))
producer.flush(5)
consumer.close()
