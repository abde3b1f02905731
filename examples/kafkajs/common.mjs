// What the KafkaJS programs share: their arguments, client and report format.

import { Console } from "node:console";
import process from "node:process";
import { Kafka } from "kafkajs";

// KafkaJS logs through the console, and stdout is reserved for outcomes.
globalThis.console = new Console(process.stderr);

const servers = process.env.KAFKA_BOOTSTRAP_SERVERS;
if (!servers || process.argv.length !== 3) {
  process.stderr.write(`usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... node ${process.argv[1]} TOPIC\n`);
  process.exit(1);
}
export const topic = process.argv[2];
export const kafka = new Kafka({ brokers: servers.split(",") });

/**
 * @param {Record<string, unknown>} event
 * @returns {void}
 */
export function report(event) {
  process.stdout.write(`${JSON.stringify(event)}\n`);
}

/**
 * @param {() => unknown} stop
 * @returns {void}
 */
export function onSignal(stop) {
  for (const signal of ["SIGTERM", "SIGINT"]) {
    process.once(signal, stop);
  }
}
