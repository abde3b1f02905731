"""Copies `orders` to a topic of its own name: `relay.py ordered|swapping`.

`swapping` writes the first ten records in pairs, the later one first, and prints `swapped ID` for each record that it held back.
"""

import os
import signal
import sys
import threading

from confluent_kafka import Consumer, Producer

NAME = sys.argv[1]
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())

consumer = Consumer(SERVERS | {"group.id": NAME, "auto.offset.reset": "earliest", "enable.auto.commit": False})
consumer.subscribe(["orders"])
producer = Producer(SERVERS | {"enable.idempotence": True, "linger.ms": 0})
held = []
while not stopping.is_set():
    message = consumer.poll(0.1)
    if message is None or message.error():
        continue
    if NAME == "swapping" and message.offset() < 10 and not held:
        print("swapped", message.offset(), flush=True)
        held = [message]
        continue
    for one in [message, *held]:
        producer.produce(NAME, one.value(), one.key())
    held = []
    producer.flush()
    consumer.commit(message=message, asynchronous=False)
consumer.close()
