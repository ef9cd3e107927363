// The program of docs/services/events.md.
import { Client } from "portal-kv";
import { defineService, defineTopic, Events, PortalTopics, Service } from "portal-kv/micro";
import { z } from "zod";

const client = new Client(process.argv[2]);

const topics = new PortalTopics(client);
const events = new Events({ topics });
await events.publish("orders", { id: 1 });
await events.publish("orders", { id: 2 });

const billing = events.consume("orders", { group: "billing", from: "beginning" });
for await (const event of billing) {
  console.log(event.value, event.attempt);
  await event.ack();
  if (event.value.id === 2) break; // leaving the loop closes the consumer
}
// -> { id: 1 } 1
// -> { id: 2 } 1

await events.publish("orders", { id: "three" });
const again = events.consume("orders", { group: "billing" });
const bad = await again.next();
await bad.reject(new Error("no such order")); // also emits a warning

const [letter] = await events.deadLetters("orders", "billing");
console.log(letter.headers["dead-letter-error"]); // -> no such order
console.log(await events.replayDeadLetters("orders", "billing")); // -> 1
const replayed = await again.next();
console.log(replayed.value); // -> { id: 'three' }
await replayed.ack();
await again.close();

const shipped = defineTopic("shipped", z.object({ id: z.number(), at: z.date() }));
await events.publish(shipped, { id: 1, at: new Date("2030-05-01") });

const done = new AbortController();
await events.consume(shipped, { group: "mail", from: "beginning" }).run(
  async ({ value }) => {
    console.log(value.id, value.at.getUTCFullYear()); // -> 1 2030
    done.abort();
  },
  { signal: done.signal },
);

import { NetworkClient, PortalBroker } from "portal-kv/micro";

const created = defineTopic("user.created", z.object({ id: z.string() }));
const broker = new PortalBroker(client);

const mail = new Service(defineService("mail", {}), {}, { broker }); // has no endpoints
const sent = new Promise((resolve) => {
  mail.subscribe(created, ({ id }) => resolve(`mail to ${id}`), { queue: "mail" });
});
await mail.start();

const publisher = new NetworkClient({ broker });
await publisher.publish(created, { id: "7" });
console.log(await sent); // -> mail to 7

await mail.stop();
for (const one of [publisher, broker, topics, client]) await one.close();
