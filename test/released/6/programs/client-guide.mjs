// The program of docs/store/node.md.
import { Client, Portal, allKeys, compare, deleteKey, hasReason, op, prefix, range } from "portal-kv";
import { z } from "zod";

const portal = await Portal.start({ memory: true }); // or { memory: true }, for tests
const client = portal.client; // or new Client(process.argv[2]), for a server

const written = await client.put("greeting", "hello");
const found = await client.get("greeting");
console.log(found.text); // -> hello
console.log(await client.get("nothing")); // -> undefined

await client.put("session/42", "ann", { ttlMs: 60_000 }); // deleted after a minute

const replaced = await client.put("greeting", "goodbye", { prevKv: true });
const then = await client.get("greeting", { revision: written.revision });
console.log(replaced.previous.text, then.text); // -> hello hello

for (const name of ["ann", "bob", "cid"]) await client.put(`users/${name}`, JSON.stringify({ name }));

const users = await client.getAll(prefix("users/"), { limit: 2, sortBy: "key", order: "descending" });
console.log(users.kvs.map((kv) => kv.json().name), users.count, users.more); // -> [ 'cid', 'bob' ] 3 true

const count = await client.count(prefix("users/"));
const { deleted } = await client.delete(range("users/b", "users/c"));
console.log(count, deleted); // -> 3 1

const flags = client.typed("flags/", z.object({ percent: z.number().max(100) }));
const changes = flags.watch();
await changes.ready;
await flags.put("checkout", { percent: 10 });
console.log(await flags.get("checkout")); // -> { percent: 10 }
for await (const { type, key, value } of changes) {
  console.log(type, key, value); // -> put checkout { percent: 10 }
  break;
}
await flags.put("checkout", { percent: 500 }).catch((error) => console.log(error.key)); // -> flags/checkout

await client.update("visits", (kv) => String(Number(kv?.text ?? 0) + 1));

const balances = client.typed("balances/", z.number().min(0));
await balances.updateAll(["ann", "bob"], () => [100, deleteKey]);
const { changed, current } = await balances.updateAll(["ann", "bob"], ([ann, bob = 0]) => [ann - 30, bob + 30]);
console.log(changed, current); // -> true [ 70, 30 ]

const result = await client
  .txn()
  .when(compare.missing("leader"), compare.value("greeting", "=", "goodbye"))
  .do(op.put("leader", "me"), op.get("greeting"))
  .otherwise(op.get("leader"))
  .commit();
console.log(result.succeeded, result.results[1].text); // -> true goodbye
await client.delete("leader");

const watcher = client.watch(prefix("jobs/"), { prevKv: true });
await watcher.ready; // every change from now on will be seen
await client.put("jobs/1", "new");
await client.delete("jobs/1");
for await (const event of watcher) {
  console.log(event.type, event.kv.keyText, event.previous?.text);
  if (event.type === "delete") break; // leaving the loop ends the watch
}
// -> put jobs/1 undefined
// -> delete jobs/1 new

const config = await client.live("config/");
const saved = await client.put("config/colour", "green");
await config.reaches(saved.revision); // wait for this write to arrive
console.log(config.get("colour")); // -> green
await config.close();

const lease = await client.lease({ ttlMs: 10_000 }); // rounded up to whole seconds; renewed in the background
await client.put("workers/a", "here", { lease });
const { ttlMs } = await lease.timeToLive();
console.log(lease.held, ttlMs <= 10_000); // -> true true

await lease.revoke(); // also deletes its keys
console.log(await client.get("workers/a")); // -> undefined

const lock = await client.lock("reports/nightly", { ttlMs: 10_000 }); // waits until the lock is free
console.log(lock.held, await client.tryLock("reports/nightly")); // -> true undefined
const step = await client.txn().when(lock.isOurs).do(op.put("report", "done")).commit();
console.log(step.succeeded); // -> true
await lock.unlock();

const election = client.election("primary");
const leadership = await election.campaign("host-a", { ttlMs: 10_000 }); // waits until elected
await leadership.proclaim("host-a, ready");
console.log((await election.leader()).text); // -> host-a, ready
await leadership.resign(); // the next candidate leads
console.log(await election.leader()); // -> undefined

try {
  await client.put("x", "1", { lease: 123n });
} catch (error) {
  console.log(hasReason(error, "leaseNotFound")); // -> true
}

await portal.close();
