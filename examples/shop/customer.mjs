// Stocks the shop with tea, and then places orders until it is sold out or you press Ctrl-C.
import { setTimeout } from "node:timers/promises";
import { createClient, NetworkClient, waitForServices } from "portal-kv/micro";
import { close, log, registry } from "./common.mjs";
import { catalog, orders, stock } from "./contracts.mjs";

const count = Number(process.argv[3] ?? 1_000);
await waitForServices(registry, [catalog, stock, orders], { log });
const calls = new NetworkClient({ registry });
await createClient(catalog, calls).setPrice({ item: "tea", cents: 320, version: Date.now() });
await createClient(stock, calls).setLeft({ item: "tea", count });

const { place } = createClient(orders, calls);
for (let i = 0; i < count; i++) {
  const order = await place({
    id: crypto.randomUUID(),
    item: "tea",
    count: 1,
    email: "customer@example.com",
  });
  console.log(`order ${order.id}: ${order.cents} cents`);
  await setTimeout(200);
}
await close(calls);
