"""Consumes a topic in one of several ways, and logs the time of each record that it has processed."""

import argparse
import os
import signal
import sys
import threading
import time
from collections.abc import Iterator

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, TopicPartition

stopping = threading.Event()


def log(*fields: object) -> None:
    print(f"{time.time():.3f}", *fields, flush=True)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("topic")
    parser.add_argument("group")
    parser.add_argument("config", nargs="*", metavar="PROPERTY=VALUE")
    parser.add_argument("--assign", action="store_true", help="assign all partitions, start at the beginning and never commit")
    parser.add_argument("--commit-every", type=int, metavar="N", help="commit synchronously after N records")
    parser.add_argument("--process", type=float, default=0, metavar="SECONDS", help="time for each record")
    parser.add_argument("--pause", type=float, metavar="SECONDS", help="pause for this long after working for as long")
    parser.add_argument("--records", type=int, metavar="N", help="exit after N records")
    parser.add_argument("--on-commit-error", choices=["continue", "hang", "exit", "crash"], default="continue")
    return parser.parse_args()


def connect(args: argparse.Namespace) -> Consumer:
    config = {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": args.group,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": not args.assign and args.commit_every is None,
    }
    consumer = Consumer(config | dict(pair.split("=", 1) for pair in args.config))
    if args.assign:
        partitions = consumer.list_topics(args.topic, timeout=30).topics[args.topic].partitions
        consumer.assign([TopicPartition(args.topic, partition, OFFSET_BEGINNING) for partition in partitions])
    else:
        consumer.subscribe([args.topic])
    return consumer


def records(consumer: Consumer, pause: float | None) -> Iterator[Message]:
    started = time.monotonic()
    is_paused = False
    while not stopping.is_set():
        should_pause = pause is not None and (time.monotonic() - started) // pause % 2 == 1
        if should_pause != is_paused:
            (consumer.pause if should_pause else consumer.resume)(consumer.assignment())
            is_paused = should_pause
        message = consumer.poll(0.2)
        if message is not None and message.error() is None:
            yield message


def commit(consumer: Consumer, on_error: str) -> None:
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        log("commit failed:", error)
        if on_error == "hang":
            # The library's threads keep sending heartbeats and prefetching.
            stopping.wait()
        elif on_error != "continue":
            sys.exit(1 if on_error == "crash" else 0)


def main() -> None:
    args = arguments()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())

    consumer = connect(args)
    for count, message in enumerate(records(consumer, args.pause), start=1):
        time.sleep(args.process)
        log("processed", message.partition(), message.offset())
        if args.commit_every and count % args.commit_every == 0:
            commit(consumer, args.on_commit_error)
        if count == args.records:
            break
    consumer.close()


if __name__ == "__main__":
    main()
