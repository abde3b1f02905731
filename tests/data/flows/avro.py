"""Reads Avro orders with confluent-kafka's deserializer, and writes what it has decoded as JSON."""

import json
import os
import signal
import sys
import threading

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext

registry = SchemaRegistryClient.new_client({"url": sys.argv[1]})
if sys.argv[1].startswith("mock:"):
    with open("order.avsc") as file:
        assert registry.register_schema("orders-value", Schema(file.read(), "AVRO")) == 1
decode = AvroDeserializer(registry)

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
consumer, producer = Consumer(servers | {"group.id": "avro", "auto.offset.reset": "earliest"}), Producer(servers)
consumer.subscribe(["orders"])
while not stopping.is_set():
    for message in consumer.consume(100, 0.1):
        order = json.dumps(decode(message.value(), SerializationContext("orders", MessageField.VALUE)), default=str)
        print(order, flush=True)
        producer.produce("decoded", order)
    producer.flush()
consumer.close()
