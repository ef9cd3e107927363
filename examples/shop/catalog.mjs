// Serves prices from a cache that all instances share, so each item is read from the database once.
import { discover, GroupCache } from "portal-kv/groupcache";
import { Service, Status, StatusError } from "portal-kv/micro";
import { client, close, database, log, registry } from "./common.mjs";
import { catalog } from "./contracts.mjs";

const cache = await GroupCache.start({ peers: discover(client, { service: "shop-cache" }), log });
const prices = cache.group("prices", {
  ttlMs: 600_000,
  load: async (item) => (await database.get(`price/${item}`))?.text,
});

async function price(item) {
  const cents = await prices.getJson(item);
  if (cents === undefined) throw new StatusError(Status.NOT_FOUND, `We do not sell ${item}`);
  return cents;
}

async function setPrice({ item, cents, version }) {
  await database.updateAll([`price/${item}`, `price-version/${item}`], ([, stored]) =>
    stored && Number(stored.text) >= version ? undefined : [String(cents), String(version)],
  );
  await prices.remove(item);
}

await new Service(catalog, { price, setPrice }, { registry, log }).run();
await close(cache);
