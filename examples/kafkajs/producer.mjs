// Produces numbered records with KafkaJS's default settings.

import { performance } from "node:perf_hooks";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { kafka, onSignal, report, topic } from "./common.mjs";

const producer = kafka.producer();

/**
 * @param {string[]} values
 * @returns {Promise<void>} Resolves once the outcomes are reported, also after an error.
 */
async function send(values) {
  try {
    await producer.send({ topic, messages: values.map((value) => ({ key: value, value })) });
    values.forEach((value) => report({ name: "producer_send_success", topic, value }));
  } catch (error) {
    values.forEach((value) => report({ name: "producer_send_error", topic, value, message: String(error) }));
  }
}

await producer.connect();

let stopping = false;
onSignal(() => (stopping = true));

const INTERVAL_MS = 1000 / 20;
const start = performance.now();
for (let counter = 0; !stopping; ) {
  const due = Math.floor((performance.now() - start) / INTERVAL_MS) + 1 - counter;
  if (due > 0) {
    await send(Array.from({ length: due }, () => `${process.pid}.${counter++}`));
  }
  await sleep(Math.max(0, start + counter * INTERVAL_MS - performance.now()));
}
await producer.disconnect();
