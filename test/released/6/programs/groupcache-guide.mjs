// The program of docs/libraries/cache.md.
import { Client } from "portal-kv";
import { discover, GroupCache, toJson } from "portal-kv/groupcache";

const client = new Client(process.argv[2]);
const users = new Map([["ann", "Ann, 30"]]); // stands in for your database

const cache = await GroupCache.start({ peers: discover(client, { service: "web" }) });
const names = cache.group("names", {
  ttlMs: 60_000,
  load: async (key) => {
    console.log("loading", key);
    return users.get(key);
  },
});

const show = async (key) => console.log(await names.getText(key));
await Promise.all([show("ann"), show("ann")]);
// -> loading ann
// -> Ann, 30
// -> Ann, 30

users.set("ann", "Ann, 31");
await names.remove("ann");
await show("ann");
// -> loading ann
// -> Ann, 31

await show("bob");
// -> loading bob
// -> undefined

const visitors = cache.group("visitors", { load: (id) => toJson({ id, visits: 0 }) });
console.log(await visitors.getJson("ann")); // -> { id: 'ann', visits: 0 }
await visitors.setJson("ann", { id: "ann", visits: 1 });
console.log((await visitors.getJson("ann")).visits); // -> 1

const prices = cache.group("prices", { load: () => undefined });
await prices.set("tea", "3.20");
console.log(await prices.getText("tea"));
// -> 3.20
await prices.remove("tea");
await prices.removeAll(); // takes constant time
console.log(await prices.get("tea"));
// -> undefined

const group = cache.group("numbers", { load: (key) => key });
await group.get("1");
await group.get("1");
const { gets, hits, localLoads } = group.stats;
console.log(gets, hits, localLoads);
// -> 2 1 1
const text = await cache.metrics(); // Prometheus format; or pass a prom-client `registry` to start()
console.log(text.match(/^groupcache_hits_total.*numbers.*$/m)[0]);
// -> groupcache_hits_total{group="numbers"} 1

await cache.close();
await client.close();
