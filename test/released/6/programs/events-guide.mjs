// The program of docs/libraries/events.md.
import { Client } from "portal-kv";
import { Config, defineTopic, Events, fromEnvironment, fromKeys, PortalStore, PortalSync, PortalTopics, toJson } from "portal-kv/micro";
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

const carts = new PortalStore(client, { service: "shop", table: "carts" });
await carts.write("ann", toJson(["tea"]), { ttlMs: 3_600_000 });
console.log((await carts.read("ann")).json()); // -> [ 'tea' ]
console.log(await carts.list({ prefix: "a", limit: 10 })); // -> [ 'ann' ]

const config = await Config.open([
  { http: { port: 8080, maxBodyBytes: 1_000 } },
  fromEnvironment("SHOP_", { SHOP_HTTP_MAX_BODY_BYTES: "2000" }), // defaults to process.env
  fromKeys(client, { prefix: "/config/shop/" }),
]);
console.log(config.get("http.port", z.number()), config.get("http.maxBodyBytes")); // -> 8080 2000

await client.put("/config/shop/http/port", "9090");
for await (const port of config.watch("http.port", z.number())) {
  if (port === 9090) break; // watch yields the current value, then each new one
}
await client.put("/config/shop/http/port", "many");
for await (const port of config.watch("http.port")) if (port === "many") break;
console.log(config.get("http.port", z.number().max(65_535))); // -> 9090

const sync = new PortalSync(client);
const lock = await sync.lock("nightly report"); // waits until the lock is free
console.log(lock.held, await sync.tryLock("nightly report")); // -> true undefined
await lock.unlock();

const leadership = await sync.lead("shop", "host-a");
console.log(await sync.leader("shop")); // -> host-a
await leadership.resign();

await client.delete("/config/shop/http/port"); // so that this program can run again
for (const one of [config, topics, client]) await one.close();
