// The program of docs/services/access.md.
import { Client } from "portal-kv";
import { createClient, defineService, PortalRegistry, Service } from "portal-kv/micro";
import { z } from "zod";

const client = new Client(process.argv[2]);
const registry = new PortalRegistry(client);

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

const greeter = defineService("greeter", { hello: { request: z.object({ name: z.string() }), response: z.object({ text: z.string() }) } });
const service = new Service(greeter, { hello: ({ name }) => ({ text: `Hello ${name}` }) }, { registry });
await service.start();

const gateway = new Gateway({ registry }); // add address: "0.0.0.0:8080" to serve other machines
await gateway.start();
const answer = await fetch(`http://${gateway.address}/greeter/hello`, {
  method: "POST",
  headers: { "content-type": "application/json" },
  body: '{"name": "Dan"}',
});
console.log(answer.status, await answer.text()); // -> 200 {"text":"Hello Dan"}
await gateway.close();

await auth.deleteAccount(id); // so that this program can run again
for (const one of [guarded, service]) await one.stop();
for (const one of [shop, stranger, auth, registry, client]) await one.close();
