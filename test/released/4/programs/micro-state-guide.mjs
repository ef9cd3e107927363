// The program of docs/services/state.md.
import { Client } from "portal-kv";
import { Config, fromEnvironment, fromKeys, PortalStore, PortalSync, toJson } from "portal-kv/micro";
import { z } from "zod";

const client = new Client(process.argv[2]);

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
for (const one of [config, client]) await one.close();
