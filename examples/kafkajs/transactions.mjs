// Writes transactions of one second, and aborts every second one.

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { kafka, onSignal, report, topic } from "./common.mjs";

const producer = kafka.producer({ transactionalId: topic, idempotent: true, maxInFlightRequests: 1 });
await producer.connect();

let stopping = false;
onSignal(() => (stopping = true));

for (let round = 0; !stopping; round++) {
  const values = Array.from({ length: 10 }, (_, index) => `${process.pid}.${round * 10 + index}`);
  const transaction = await producer.transaction();
  for (const value of values) {
    await transaction.send({ topic, messages: [{ key: value, value }] });
    await sleep(100);
  }
  const commits = round % 2 === 0;
  await (commits ? transaction.commit() : transaction.abort());
  values.forEach((value) => report({ name: commits ? "producer_send_success" : "producer_send_error", topic, value }));
}
await producer.disconnect();
