// Reads a topic in a group with KafkaJS's default settings, from the beginning.

import { kafka, onSignal, report, topic } from "./common.mjs";

const consumer = kafka.consumer({ groupId: "readers" });
onSignal(() => consumer.disconnect());

await consumer.connect();
await consumer.subscribe({ topics: [topic], fromBeginning: true });
await consumer.run({
  eachMessage: async ({ partition, message }) => {
    const offset = Number(message.offset);
    report({ name: "records_consumed", partitions: [{ topic, partition, minOffset: offset, maxOffset: offset }] });
  },
});
