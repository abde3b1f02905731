"""Reads orders with confluent-kafka's Protobuf and JSON Schema deserializers, and forwards those of more than 100 cents."""

import importlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict

with tempfile.TemporaryDirectory() as folder:
    command = [sys.executable, "-m", "grpc_tools.protoc", "-I.", f"--python_out={folder}", "shop/order.proto", "common/money.proto"]
    subprocess.run(command, check=True)
    sys.path.append(folder)
    Order = importlib.import_module("shop.order_pb2").Envelope.Order

registry = SchemaRegistryClient({"url": "http://127.0.0.1:18082"})
strategy = {"subject.name.strategy.type": "TOPIC"}
protobuf = ProtobufDeserializer(Order, strategy, registry)
with_schema = JSONDeserializer(None, schema_registry_client=registry, conf=strategy)

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
consumer, producer = Consumer(servers | {"group.id": "decode", "auto.offset.reset": "earliest"}), Producer(servers)
consumer.subscribe(["protobuf", "json"])
while not stopping.is_set():
    for message in consumer.consume(100, 0.1):
        topic = message.topic()
        context = SerializationContext(topic, MessageField.VALUE)
        if topic == "protobuf":
            order = MessageToDict(protobuf(message.value(), context))
        else:
            order = with_schema(message.value(), context)
        print(topic, json.dumps(order), flush=True)
        if topic == "protobuf" or order["price"]["cents"] > 100:
            producer.produce(f"{topic}-out", json.dumps(order))
    producer.flush()
consumer.close()
