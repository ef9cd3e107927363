// A strictly typed program that uses what the fourth release added: typed views, updates, live maps,
// puts with a time to live, and scrubbing.
import {
  deleteKey,
  InvalidValueError,
  type LiveMap,
  OutcomeUnknownError,
  Portal,
  type PutOptions,
  type ScrubResult,
  type TypedEntry,
  type TypedKeys,
  type TypedWatcher,
  type UpdateOptions,
  type UpdateResult,
} from "portal-kv";
import { z } from "zod";

const itemSchema = z.object({ count: z.number().min(0), unit: z.string().default("box") });
type Item = z.output<typeof itemSchema>;

const portal = await Portal.start({ memory: true });
const { client } = portal;
const stock: TypedKeys<Item, z.input<typeof itemSchema>> = client.typed("stock/", itemSchema);

const changes: TypedWatcher<Item> = stock.watch();
await changes.ready;
await stock.put("tea", { count: 3 });
for await (const { type, key, value } of changes) {
  console.log(`${type} ${key} ${value?.count}`);
  break;
}

const options: UpdateOptions = { maxAttempts: 3 };
const sold: UpdateResult<Item | undefined> = await stock.update(
  "tea",
  (item) => item && { ...item, count: item.count - 1 },
  options,
);
console.log(`update: ${sold.changed} ${sold.current?.count}`);

const live: LiveMap<Item> = await stock.live();
console.log(`live: ${live.get("tea")?.count}`);
await live.close();

const failure: unknown = await stock.put("tea", { count: -1 }).catch((error: unknown) => error);
console.log(`invalid: ${failure instanceof InvalidValueError && failure.key}`);
console.log(`unknown: ${failure instanceof OutcomeUnknownError}`);

await stock.updateAll(["tea", "coffee"], ([tea]) => [deleteKey, tea]);
const entries: readonly TypedEntry<Item>[] = await stock.list();
console.log(`updateAll: ${entries.length} keys`);

const expiring: PutOptions = { ttlMs: 60_000 };
await client.put("session", "ann", expiring);
console.log(`ttl: ${(await client.get("session"))?.lease !== 0n}`);

const scrubbed: ScrubResult = await client.maintenance.scrub();
console.log(`scrub: ${scrubbed.findings.length} findings`);
await portal.close();
