"""Produces with SASL, and logs the time of each acknowledgement. With --reload, it follows the changes of its password file."""

import argparse
import os
import signal
import threading
import time
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer


def on_delivery(error: KafkaError | None, _: Message) -> None:
    print(f"{time.time():.3f} {error or 'ok'}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("topic")
    parser.add_argument("--reload", action="store_true")
    arguments = parser.parse_args()

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())

    user = os.environ["KAFKA_SASL_USERNAME"]
    file = Path(os.environ["KAFKA_SASL_PASSWORD_FILE"])
    password = file.read_text()
    producer = Producer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": user,
            "sasl.password": password,
            "enable.idempotence": True,
        }
    )
    while not stopping.wait(0.05):
        if arguments.reload and (current := file.read_text()) != password:
            password = current
            producer.set_sasl_credentials(user, password)
        producer.produce(arguments.topic, value=f"{os.getpid()}.{time.time_ns()}", on_delivery=on_delivery)
        producer.poll(0)
    print(f"{producer.flush(1)} records were not delivered")


if __name__ == "__main__":
    main()
