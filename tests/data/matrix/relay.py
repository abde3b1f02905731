"""Writes a record of 4,000 bytes to `output` for each record of `input`, and logs every error.

The variables CONSUMER and PRODUCER can hold further properties, as NAME=VALUE with spaces between them.
"""

import logging
import os
import signal
import threading

from confluent_kafka import Consumer, KafkaException, Producer

SECURITY = ("security.protocol", "sasl.mechanism", "sasl.username", "sasl.password")


def properties(role):
    variables = {name: "KAFKA_" + name.upper().replace(".", "_") for name in ("bootstrap.servers", *SECURITY)}
    given = {name: os.environ[variable] for name, variable in variables.items() if variable in os.environ}
    further = dict(pair.split("=") for pair in os.environ.get(role, "").split())
    return {"client.id": "app", "logger": logging.getLogger(), **given, **further}


def on_delivery(error, _):
    if error:
        logging.error("cannot write: %s", error)


def main():
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    producer = Producer({"enable.idempotence": True, "batch.size": 16384, **properties("PRODUCER")})
    consumer = Consumer({"group.id": "app", "auto.offset.reset": "earliest", "auto.commit.interval.ms": 500, **properties("CONSUMER")})
    consumer.subscribe(["input"])
    while not stopping.is_set():
        producer.poll(0)
        message = consumer.poll(0.1)
        if message is None:
            continue
        if message.error():
            logging.error("cannot read: %s", message.error())
            continue
        key = str(message.offset())
        while not stopping.is_set():
            try:
                producer.produce("output", key=key, value=key.ljust(4000), on_delivery=on_delivery)
                break
            except BufferError as error:
                logging.error("cannot write: %s", error)
                producer.poll(0.5)
            except KafkaException as error:
                # Once the client knows of a topic's error, it raises that instead of calling back.
                logging.error("cannot write: %s", error)
                break
    producer.flush(2)
    consumer.close()


if __name__ == "__main__":
    main()
