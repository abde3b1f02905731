// Writes transactions of one second, and aborts every second one. Those records are reported as failed in advance.

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { kafka, onSignal, report, topic } from "./common.mjs";

const producer = kafka.producer({ transactionalId: topic, idempotent: true, maxInFlightRequests: 1 });
await producer.connect();

let stopping = false;
onSignal(() => (stopping = true));

for (let round = 0; !stopping; round++) {
  const values = Array.from({ length: 10 }, (_, index) => `${process.pid}.${round * 10 + index}`);
  const commits = round % 2 === 0;
  if (!commits) {
    values.forEach((value) => report({ name: "producer_send_error", topic, value }));
  }
  const transaction = await producer.transaction();
  for (const value of values) {
    await transaction.send({ topic, messages: [{ key: value, value }] });
    await sleep(100);
  }
  if (commits) {
    await transaction.commit();
    values.forEach((value) => report({ name: "producer_send_success", topic, value }));
  } else {
    await transaction.abort();
  }
}
await producer.disconnect();
