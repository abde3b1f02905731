"""Deletes the first 50 records of orders/0 as soon as they exist, as another user of the cluster might."""

import os
import time

from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient

admin = AdminClient({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
for _ in range(60):
    try:
        [future] = admin.delete_records([TopicPartition("orders", 0, 50)]).values()
        print("deleted below", future.result().low_watermark, flush=True)
        break
    except KafkaException:
        time.sleep(0.5)
