// Takes orders. Every step is idempotent, so another instance can finish an order after a crash.
import { compare, op } from "portal-kv";
import { createClient, Events, PortalTopics, Service, toJson } from "portal-kv/micro";
import { client, close, database, log, registry } from "./common.mjs";
import { catalog, orderPlaced, orders, stock } from "./contracts.mjs";

const prices = createClient(catalog, { registry });
const shelves = createClient(stock, { registry });
const topics = new PortalTopics(client);
const events = new Events({ topics, log });

async function place(wish) {
  const cents = wish.count * (await prices.price(wish.item));
  await shelves.reserve(wish);
  const key = `order/${wish.id}`;
  const fresh = { ...wish, cents, placedAt: new Date() };
  const { succeeded, results } = await database
    .txn()
    .when(compare.missing(key))
    .do(op.put(key, toJson(fresh)))
    .otherwise(op.get(key))
    .commit();
  const order = succeeded ? fresh : JSON.parse(results[0].text);
  await events.publish(orderPlaced, order);
  return order;
}

await new Service(orders, { place }, { registry, log, dependsOn: [catalog, stock] }).run();
await close(prices, shelves, topics);
