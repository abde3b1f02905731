// Produces numbered records with KafkaJS's default settings.

import { Console } from "node:console";
import { performance } from "node:perf_hooks";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Kafka } from "kafkajs";

// KafkaJS logs through the console, and stdout is reserved for outcomes.
globalThis.console = new Console(process.stderr);

const servers = process.env.KAFKA_BOOTSTRAP_SERVERS;
if (!servers || process.argv.length !== 3) {
  process.stderr.write("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... node producer.mjs TOPIC\n");
  process.exit(1);
}
const topic = process.argv[2];
const producer = new Kafka({ brokers: servers.split(",") }).producer();

/**
 * @param {Record<string, string | number>} event
 * @returns {void}
 */
function report(event) {
  process.stdout.write(`${JSON.stringify(event)}\n`);
}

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
for (const signal of ["SIGTERM", "SIGINT"]) {
  process.once(signal, () => (stopping = true));
}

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
