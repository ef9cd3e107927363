// The program of docs/libraries/toolkit.md.
import { Client } from "portal-kv";
import { createClient, defineService, PortalRegistry, Service } from "portal-kv/micro";
import { z } from "zod";

const greeter = defineService("greeter", {
  hello: {
    request: z.object({ name: z.string() }),
    response: z.object({ text: z.string() }),
    idempotent: true, // safe to retry
  },
});

const client = new Client(process.argv[2]);
const registry = new PortalRegistry(client);

const service = new Service(greeter, { hello: ({ name }) => ({ text: `Hello ${name}` }) }, { registry });
await service.start(); // or `await service.run()`, which serves until SIGTERM

const caller = createClient(greeter, { registry });
const reply = await caller.hello({ name: "Ann" });
console.log(reply.text); // -> Hello Ann

const wrong = await caller.hello({ name: 5 }).catch((error) => error);
console.log(wrong.code, wrong.message.startsWith("The request to greeter/hello is not valid: name")); // -> 3 true

const numbers = defineService("numbers", { upTo: { request: z.number(), response: z.number(), stream: "response" } });
const handlers = {
  async *upTo(last) {
    for (let i = 1; i <= last; i++) yield i;
  },
};
const counting = new Service(numbers, handlers, { registry });
await counting.start();

const counter = createClient(numbers, { registry });
for await (const number of counter.upTo(2)) console.log(number);
// -> 1
// -> 2

const options = {
  timeoutMs: 2_000,
  headers: { "x-tenant": "blue" },
  signal: AbortSignal.timeout(10_000),
  fallback: (error) => ({ text: "Hello?" }),
  cacheMs: 1_000,
};
console.log((await caller.hello({ name: "Bob" }, options)).text); // -> Hello Bob

import { bulkhead, metrics, rateLimit, tracing } from "portal-kv/micro";

const timing = async (call, next) => {
  const reply = await next();
  console.log(call.side, call.service, call.endpoint);
  return reply;
};
const watched = createClient(greeter, {
  registry,
  middleware: [metrics(), tracing(), timing, bulkhead({ running: 10, queued: 100 }), rateLimit({ perSecond: 50 })],
});
await watched.hello({ name: "Cid" }); // -> client greeter hello
await watched.close();

import { asAccount, PortalAuth, requireAccount } from "portal-kv/micro";

const key = "at least 32 bytes, loaded from your secret store";
const auth = new PortalAuth(client, { key });
await auth.setRule({ id: "shops", scope: "shop", service: "orders" });
const { id, secret } = await auth.generate("shop-1", { scopes: ["shop"] }); // the secret is returned only once

const orders = defineService("orders", { buy: { request: z.string(), response: z.string() } });
const guarded = new Service(
  orders,
  { buy: (item, call) => `${item} for ${call.account.id}` },
  { registry, middleware: [requireAccount({ auth })] },
);
await guarded.start();

const shop = createClient(orders, { registry, middleware: [asAccount({ auth, id, secret })] });
console.log(await shop.buy("tea")); // -> tea for shop-1

const stranger = createClient(orders, { registry });
const refusal = await stranger.buy("tea").catch((error) => error);
console.log(refusal.message); // -> orders/buy is not for callers without an account: send an access token

import { Gateway } from "portal-kv/micro";

const gateway = new Gateway({ registry }); // add address: "0.0.0.0:8080" to serve other machines
await gateway.start();
const answer = await fetch(`http://${gateway.address}/greeter/hello`, {
  method: "POST",
  headers: { "content-type": "application/json" },
  body: '{"name": "Dan"}',
});
console.log(answer.status, await answer.text()); // -> 200 {"text":"Hello Dan"}
await gateway.close();

import { createTestClient } from "portal-kv/micro";

const tested = createTestClient(greeter, { hello: ({ name }) => ({ text: name.toUpperCase() }) });
console.log(await tested.hello({ name: "Ann" })); // -> { text: 'ANN' }

await auth.deleteAccount(id); // so that this program can run again
for (const one of [service, counting, guarded]) await one.stop();
for (const one of [caller, counter, shop, stranger, auth, registry, client]) await one.close();
