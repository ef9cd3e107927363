// The program of docs/services/README.md.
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

const sums = defineService("sums", {
  add: { request: z.number(), response: z.number(), stream: "request" },
  count: { request: z.object({ to: z.number().default(3) }), response: z.number(), stream: "response" },
});
const counting = new Service(
  sums,
  {
    async add(numbers) {
      let sum = 0;
      for await (const number of numbers) sum += number;
      return sum;
    },
    async *count({ to }) {
      for (let i = 1; i <= to; i++) yield i;
    },
  },
  { registry },
);
await counting.start();

const sumsClient = createClient(sums, { registry });
const { add, count } = sumsClient;
async function* numbers() {
  yield 20;
  yield 22;
}
console.log(await add(numbers())); // -> 42
for await (const number of count({})) console.log(number);
// -> 1
// -> 2
// -> 3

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

import { createTestClient } from "portal-kv/micro";

const tested = createTestClient(greeter, { hello: ({ name }) => ({ text: name.toUpperCase() }) });
console.log(await tested.hello({ name: "Ann" })); // -> { text: 'ANN' }

for (const one of [service, counting]) await one.stop();
for (const one of [caller, sumsClient, registry, client]) await one.close();
