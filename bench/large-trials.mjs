// The trials of large.mjs. Each trial receives a client of a fresh member, a multiplier for its
// size, and a `row` function that measures one operation.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { each, keyOf, operation, prefix } from "./large-load.mjs";

export const trials = { reads, deletes, lists, transactions, leases, watches, unread, roles };

/** Waits for earlier writes to be flushed. */
const settle = () => sleep(1200);

async function reads(load, times, row) {
  const keys = 20_000 * times;
  const range = (more) => load.bytesOf("range", { ...prefix, ...more });
  const newest = { sortOrder: 2, sortTarget: 3, limit: 1 };
  await load.fill(keys);
  await settle();
  await row("nothing", keys, () => sleep(500));
  await row("the first key, 100 times", keys, () => each(1, 100, () => range({ limit: 1 })));
  await row("the last key, 100 times", keys, () =>
    each(1, 100, () => range({ sortOrder: 2, limit: 1 })),
  );
  await row("the newest key, asked for the first time", keys, () => range(newest));
  await row("the newest key, 100 times", keys, () => each(1, 100, () => range(newest)));
  await row("all keys, sorted by value", keys, () => range({ sortOrder: 2, sortTarget: 4 }));
  await row("all keys, filtered", keys, () => range({ maxCreateRevision: 3 }));
  await row("all keys, as a stream", keys, () => load.readStream("rangeStream", prefix));
  const compare = [{ ...prefix, result: 1 }];
  const success = [operation("requestRange", prefix)];
  await row("a transaction that compares and reads all keys", keys, () =>
    load.bytesOf("txn", { compare, success }),
  );
  await row("HashKV", keys, () => load.call("hashKV"));
  await row("a snapshot", keys, () => load.readStream("snapshot"));
  await row("a watcher catches up with all keys", keys, async () => {
    const stream = await load.watch(1, () => ({ ...prefix, startRevision: 1 }));
    await stream.until(({ messages }) => messages > keys / 1000);
  });
}

async function deletes(load, times, row) {
  const keys = 20_000 * times;
  const remove = async () => assert.equal((await load.call("deleteRange", prefix)).deleted, keys);
  await load.fill(keys);
  await settle();
  await row("a range delete", keys, remove);
  await row("the second after it", keys, () => sleep(1000));
  const { revision } = (await load.call("put", { key: Buffer.from("other") })).header;
  await row("its compaction", keys, () => load.call("compact", { revision, physical: true }));
  const { ID } = await load.call("leaseGrant", { TTL: 600 });
  await load.fill(keys, { leaseOf: () => ID });
  await settle();
  await row("listing the keys of a lease", keys, () =>
    load.bytesOf("leaseTimeToLive", { ID, keys: true }),
  );
  const stream = await load.watch(1, () => ({ ...prefix, prevKv: true }));
  await row("its end, watched with previous values", keys, async () => {
    await load.call("leaseRevoke", { ID });
    await stream.until(({ bytes }) => bytes > keys * 100);
  });
}

async function lists(load, times, row) {
  await load.fill(3000 * times, { valueBytes: 10_000, perTxn: 100 });
  await settle();
  const list = async () =>
    assert((await load.another().bytesOf("range", prefix)).length > 30e6 * times);
  await row("four lists at once, MB each", 30 * times, () => each(4, 4, list));
}

async function transactions(load, times, row) {
  const perTxn = 1000 * times;
  await row("ten transactions, puts each", perTxn, () => load.fill(10 * perTxn, { perTxn }));
  const keys = Array.from({ length: perTxn }, (_, at) => ({ key: keyOf(at) }));
  const compare = keys.map((key) => ({ ...key, result: 1 }));
  const success = keys.map((key) => operation("requestRange", key));
  await row("ten transactions, compares and reads each", perTxn, () =>
    each(1, 10, () => load.bytesOf("txn", { compare, success })),
  );
  const nest = (success) => [operation("requestTxn", { success })];
  const hundred = (_, outer) =>
    nest(
      Array.from({ length: 100 }, (_, at) =>
        operation("requestPut", { key: keyOf(outer * 100 + at) }),
      ),
    );
  const nested = nest(Array.from({ length: 50 * times }, hundred).flat());
  await row("one transaction, puts in nested ones", 5000 * times, () =>
    load.bytesOf("txn", { success: nested }),
  );
}

async function leases(load, times, row) {
  const count = 10_000 * times;
  const TTL = 4 + times;
  const leaseOf = (at) => BigInt(at + 1);
  await row("granting leases", count, () =>
    each(200, count, (at) => load.bytesOf("leaseGrant", { ID: leaseOf(at), TTL })),
  );
  await load.fill(count, { leaseOf });
  await row("renewing them over one stream", count, () => {
    const stream = load.open("leaseKeepAlive");
    for (let at = 0; at < count; at += 1) stream.send({ ID: leaseOf(at) });
    return stream.until(({ messages }) => messages === count);
  });
  const lastEnd = sleep(TTL * 1000);
  await row("listing them", count, () => load.bytesOf("leaseLeases"));
  assert.equal(await load.count(), count);
  while ((await load.count()) === count) await sleep(50);
  await row("they end, a key each: until the last one's time", count, () => lastEnd);
  await row("from then until all are gone", count, async () => {
    while ((await load.count()) > 0) await sleep(50);
  });
  await row("the two seconds after it", count, () => sleep(2000));
}

async function watches(load, times, row) {
  const count = 10_000 * times;
  const share = count / 100;
  const streams = [];
  const create = (requestOf) =>
    each(10, 100, async (one) => {
      streams[one] = await load.watch(share, (at) => requestOf(one * share + at));
    });
  const delivered = (rounds) =>
    Promise.all(streams.map(({ until }) => until(({ messages }) => messages >= share * rounds)));
  await row("creating watchers of a key each, on 100 streams", count, () =>
    create((at) => ({ key: keyOf(at) })),
  );
  await row("a put for each", count, () => load.fill(count).then(() => delivered(2)));
  await row("one delete for all", count, () =>
    load.call("deleteRange", prefix).then(() => delivered(3)),
  );
  for (const { handle } of streams) handle.cancel();
  await create(() => prefix);
  await row("one put for as many watchers of one prefix", count, () =>
    load.call("put", { key: keyOf(0) }).then(() => delivered(2)),
  );
}

async function unread(load, times, row) {
  const count = 20 * times;
  await each(10, count, async () => (await load.another().watch(1, () => prefix)).handle.pause());
  await row("50 puts of 1 MB, watchers that read nothing", count, () =>
    load.fill(50, { valueBytes: 1e6, perTxn: 1 }),
  );
}

async function roles(load, times, row) {
  const count = 500 * times;
  await load.call("roleAdd", { name: "many" });
  await row("granting a role keys, one by one", count, () =>
    each(4, count, (at) =>
      load.call("roleGrantPermission", { name: "many", perm: { permType: 2, key: keyOf(at) } }),
    ),
  );
  await each(50, count, async (at) => {
    await load.call("userAdd", { name: `user-${at}`, options: { noPassword: true } });
    await load.call("userGrantRole", { user: `user-${at}`, role: "many" });
  });
  await row("deleting it, with as many users", count, () =>
    load.call("roleDelete", { role: "many" }),
  );
}
