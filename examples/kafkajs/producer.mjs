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
 * @param {string} value
 * @returns {Promise<void>} Resolves once the outcome is reported, also after an error.
 */
async function send(value) {
  try {
    const [{ partition, baseOffset }] = await producer.send({ topic, messages: [{ key: value, value }] });
    report({ name: "producer_send_success", topic, partition, offset: Number(baseOffset), value });
  } catch (error) {
    report({ name: "producer_send_error", topic, value, message: String(error) });
  }
}

await producer.connect();

let stopping = false;
for (const signal of ["SIGTERM", "SIGINT"]) {
  process.once(signal, () => (stopping = true));
}

/** @type {Set<Promise<void>>} */
const pending = new Set();
const start = performance.now();
for (let counter = 0; !stopping; counter++) {
  const outcome = send(String(counter)).then(() => void pending.delete(outcome));
  pending.add(outcome);
  await sleep(Math.max(0, start + ((counter + 1) * 1000) / 60 - performance.now()));
}
await Promise.all(pending);
await producer.disconnect();
