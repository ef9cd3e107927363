// Tests the failures that are hard to cause through the real libraries, whose tests are in
// test/interop/adapters/.

import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { Status, type StatusCode, StatusError } from "../base/status.ts";
import { Client } from "../client/client.ts";
import { connectTransport } from "../client/connection/grpc-transport.ts";
import { unnumbered } from "../client/testing/unnumbered.ts";
import { Portal } from "../portal.ts";
import { ExpiringKeys } from "./expiring-keys.ts";
import { PortalRateLimitStore } from "./express-rate-limit.ts";
import { KeyvPortal } from "./keyv.ts";

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

/**
 * Returns a client whose next `losses.count` writes are applied, and then fail with `losses.code`. Its
 * writes have no numbers by default, as on etcd.
 */
function lossyClient(adapt = unnumbered) {
  const { endpoints } = portal;
  const limits = { connectTimeoutMs: 60_000, maxReceiveMessageBytes: 1e6 };
  const real = adapt(connectTransport({ endpoints, tls: undefined, ...limits }));
  const txns = { reads: 0, conflicts: 0 };
  const losses = { count: 0, code: Status.UNAVAILABLE as StatusCode, meanwhile: async () => {} };
  const lose = async <Response>(response: Response) => {
    if (losses.count === 0) return response;
    losses.count--;
    await losses.meanwhile();
    throw new StatusError(losses.code, "the reply was lost");
  };
  const kv: typeof real.kv = {
    ...real.kv,
    range: (...values) => real.kv.range(...values).finally(() => txns.reads++),
    put: (...values) => real.kv.put(...values).then(lose),
    deleteRange: (...values) => real.kv.deleteRange(...values).then(lose),
    txn: async (...values) => {
      const response = await real.kv.txn(...values);
      if (response.succeeded) return lose(response);
      txns.conflicts++;
      return response;
    },
  };
  const client = new Client({ endpoints, timeoutMs: 60_000 }, { transport: { ...real, kv } });
  onTestFinished(() => client.close());
  return { client, losses, txns };
}

test("on Portal, writes succeed and hits count once although replies are lost", async () => {
  const { client, losses } = lossyClient((transport) => transport);
  const keys = new ExpiringKeys(client, "numbered/");
  const limits = new PortalRateLimitStore(client, "numbered");
  limits.init({ windowMs: 600_000 });
  const lose = <Result>(write: () => Promise<Result>) => {
    losses.count = 2;
    return write().finally(() => expect(losses.count).toBe(0));
  };
  await lose(() => keys.set("a", "1", 600_000));
  expect(await lose(() => keys.delete("a"))).toBe(true);
  for (const totalHits of [1, 2])
    expect(await lose(() => limits.increment("ann"))).toMatchObject({ totalHits });
});

test("a write, a delete and a clear are not sent again if their reply is lost", async () => {
  const { client, losses } = lossyClient();
  const keys = new ExpiringKeys(client, "lost/");
  const set = (ttlMs: number) => () => keys.set("a", "1", ttlMs);
  for (const [write, isStored] of [
    [set(Number.POSITIVE_INFINITY), true],
    [() => keys.delete("a"), false],
    [set(600_000), true],
    [() => keys.clear(), false],
  ] as const) {
    losses.count = 1;
    await expect(write()).rejects.toMatchObject({ reason: "unavailable", notExecuted: false });
    expect([losses.count, (await keys.get("a")) !== undefined]).toEqual([0, isStored]);
  }
});

test("after a lost reply, the rate limiter errs toward the limit and does not fail", async () => {
  const { client, losses } = lossyClient();
  const limits = new PortalRateLimitStore(client, "lost");
  limits.init({ windowMs: 600_000 });
  await limits.increment("ann");
  for (const totalHits of [3, 5]) {
    losses.count = 1;
    expect(await limits.increment("ann")).toMatchObject({ totalHits });
  }
  losses.count = 1;
  await limits.decrement("ann");
  expect(await limits.get("ann")).toMatchObject({ totalHits: 4 });
});

test.each([
  ["it creates the key, so that a late copy could still be applied", Status.UNAVAILABLE, 1],
  ["its time has run out", Status.DEADLINE_EXCEEDED, 2],
])("an increment is not repeated if %s", async (name, code, totalHits) => {
  const { client, losses } = lossyClient();
  const limits = new PortalRateLimitStore(client, name);
  limits.init({ windowMs: 600_000 });
  if (totalHits > 1) await limits.increment("ann");
  Object.assign(losses, { count: 10, code });
  await expect(limits.increment("ann")).rejects.toMatchObject({ reason: "outcomeUnknown" });
  expect(await limits.get("ann")).toMatchObject({ totalHits });
});

test("an update whose reply is lost succeeds, but never overwrites a later write", async () => {
  const { client, losses } = lossyClient();
  const [keys, other] = [
    new ExpiringKeys(client, "redo/"),
    new ExpiringKeys(portal.client, "redo/"),
  ];
  const expiresAtMs = Date.now() + 600_000;
  const save = (value: string) => keys.update("a", 600_000, () => ({ value, expiresAtMs }));
  await keys.set("a", "0", 600_000);
  losses.count = 1;
  expect(String((await save("1"))?.value)).toBe("1");
  Object.assign(losses, { count: 1, meanwhile: () => other.set("a", "3", 600_000) });
  await expect(save("2")).rejects.toMatchObject({ reason: "outcomeUnknown" });
  expect(String((await keys.get("a"))?.value)).toBe("3");
});

test("the rate limiter skips its reads only while no other process counts its keys", async () => {
  const { client, txns } = lossyClient();
  const limits = new PortalRateLimitStore(client, "guess");
  const other = new PortalRateLimitStore(portal.client, "guess");
  for (const store of [limits, other]) store.init({ windowMs: 600_000 });
  for (let hits = 1; hits <= 30; hits++) await limits.increment("ann");
  // One of the reads looks for an earlier process's lease.
  expect(txns).toEqual({ reads: 10, conflicts: 0 });
  for (let totalHits = 32; totalHits <= 50; totalHits += 2) {
    await other.increment("ann");
    expect(await limits.increment("ann")).toMatchObject({ totalHits });
  }
  expect(txns).toEqual({ reads: 19, conflicts: 1 });
});

test("a wrong guess changes no result, even if the update writes nothing", async () => {
  const keys = new ExpiringKeys(portal.client, "guess/");
  await keys.set("a", "old", 600_000);
  const guess = await keys.get("a");
  await keys.set("a", "new", 600_000);
  expect(String((await keys.update("a", 600_000, () => undefined, { guess }))?.value)).toBe("new");
  await keys.delete("a");
  expect(await keys.update("a", 600_000, (item) => item, { guess })).toBeUndefined();
});

test("a batch may have more keys than one group", async () => {
  const keyv = new KeyvPortal(lossyClient().client);
  const keys = Array.from({ length: 10_500 }, (_, at) => String(at));
  expect(await keyv.hasMany(keys)).toEqual(keys.map(() => false));
});

test("a listing continues after a compaction, and skips values that no adapter wrote", async () => {
  const { client } = portal;
  const keys = new ExpiringKeys(client, "list/");
  const names = Array.from({ length: 1_100 }, (_, at) => String(at)).sort();
  await Promise.all(names.map((name) => keys.set(name, name, Number.POSITIVE_INFINITY)));
  await Promise.all(["", "text", "a b"].map((value) => client.put(`list/5-${value}`, value)));
  const found: string[] = [];
  for await (const [name] of keys.entries()) {
    if (found.push(name) === 1) await client.kv.compact((await client.put("other", "")).revision);
  }
  expect(found).toEqual(names);
});

test("an update keeps the lease only while the expiry stays the same", async () => {
  const keys = new ExpiringKeys(portal.client, "leases/");
  const write = async (expiresAtMs: number, ttlMs: number) => {
    await keys.update("k", ttlMs, () => ({ value: String(ttlMs), expiresAtMs }));
    return (await portal.client.get("leases/k"))?.lease;
  };
  const endMs = Date.now() + 600_000;
  // An imported key may lack its lease.
  await portal.client.put("leases/k", `${endMs} 0`);
  const first = await write(endMs, 600_000);
  expect(first).not.toBe(0n);
  expect(await write(endMs, 1_200_000)).toBe(first);
  expect([0n, first]).not.toContain(await write(endMs + 1, 1_200_000));
});
