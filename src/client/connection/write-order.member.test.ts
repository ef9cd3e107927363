// Tests the order of plain writes across keys, which only Portal keeps.

import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { Portal } from "../../portal.ts";
import { Client, op, prefix } from "../index.ts";
import { FaultyLink } from "../testing/faulty-link.ts";
import { connectTransport, type Transport } from "./grpc-transport.ts";

type Put = Transport["kv"]["put"];

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true, flags: { "max-txn-ops": "5000" } });
});
afterAll(() => portal.close());

function connect(intercept = (put: Put) => put, endpoints = portal.endpoints): Client {
  const limits = { connectTimeoutMs: 60_000, maxReceiveMessageBytes: 1e7 };
  const real = connectTransport({ endpoints, tls: undefined, ...limits });
  const transport = { ...real, kv: { ...real.kv, put: intercept(real.kv.put) } };
  const client = new Client({ timeoutMs: 60_000 }, { transport });
  onTestFinished(() => client.close());
  return client;
}

async function expectInOrder(calls: Promise<{ revision: number }>[]): Promise<void> {
  const revisions = (await Promise.all(calls)).map(({ revision }) => revision);
  expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
}

const times = <Item>(length: number, make: (at: number) => Item) =>
  Array.from({ length }, (_, at) => make(at));
const refusal = () => new StatusError(Status.UNAVAILABLE, "refused", { notExecuted: true });

test.each(["cold", "warm"])("every kind of plain write keeps its place (%s)", async (state) => {
  const client = connect();
  const lease = await portal.client.lease({ ttlMs: 60_000 });
  if (state === "warm") await client.get("a");
  const manyPuts = times(2_000, (at) => op.put(`many/${at}`, "1"));
  await expectInOrder([
    client.put("s/a", "1", { lease }),
    client.delete(prefix("s/")),
    client.put("s/a", "2"),
    client.put("expiring", "1", { ttlMs: 100_000 }),
    client.put("large", "x".repeat(1_400_000)),
    client.namespace("n/").put("small", "1", { lease }),
    client
      .txn()
      .do(...manyPuts)
      .commit(),
    client.leases.revoke(lease.id),
    client
      .txn()
      .do(op.put("t", "1", { ttlMs: 50_000 }))
      .commit(),
    client.put("version", "1"),
  ]);
});

test.each([false, true])("an unlock follows the writes under its lock (lease: %s)", async (own) => {
  const client = connect();
  const lock = await client.lock("l", own ? { lease: await client.lease({ ttlMs: 60_000 }) } : {});
  await using watcher = client.watch(lock.key);
  await watcher.ready;
  const calls = [
    client.put("g", "1"),
    client.put("g", "2"),
    client.update("h", () => sleep(20, "1")),
  ];
  await lock.unlock();
  const { value } = await watcher[Symbol.asyncIterator]().next();
  for (const { revision } of await Promise.all(calls))
    expect(revision).toBeLessThan(Number(value?.revision));
});

test("an update's function can release a lock without losing its place", async () => {
  const client = connect();
  const lock = await client.lock("l");
  const update = client.update("f", () =>
    sleep(1)
      .then(() => lock.unlock())
      .then(() => "first"),
  );
  const append = client.update("f", (kv) => `${kv?.text}!`);
  await update;
  expect((await append).current?.text).toBe("first!");
});

test.each(["outside", "inside"])(
  "an unlock from %s a slow function follows a guarded write between two updates",
  async (caller) => {
    const client = connect();
    const lock = await client.lock("l");
    const running = withResolvers();
    const unlock = running.promise.then(() => lock.unlock());
    const slow = client.update("between", async () => {
      running.resolve();
      await (caller === "inside" ? unlock : sleep(800));
      return "1";
    });
    const guarded = client.txn().when(lock.isOurs).do(op.put("between", "2")).commit();
    await Promise.all([slow, client.update("between", () => "3"), unlock]);
    expect((await guarded).succeeded).toBe(true);
  },
);

test("a slow function holds up only its key, and the other writes keep their order", async () => {
  const client = connect();
  const slow = client.update("slow", () => others.then(() => "1"));
  const removal = client.delete("slow");
  const others = expectInOrder([client.put("x", "1", { ttlMs: 50_000 }), client.put("y", "1")]);
  await slow;
  expect((await removal).deleted).toBe(1);
});

test("an async function or schema that waits for nothing keeps the order across keys", async () => {
  const client = connect();
  const view = client.typed(
    "t/",
    z.number().refine(async () => true),
  );
  await expectInOrder([
    client.update("k", async () => "1"),
    client.put("k", "2"),
    view.put("a", 1),
    client.put("x", "1"),
  ]);
});

test("a write that has waited for its schema still follows the earlier writes", async () => {
  const checked = withResolvers();
  let isRefusing = true;
  const client = connect(
    (put) => (request, options) =>
      isRefusing && request.value?.length === 0 ? Promise.reject(refusal()) : put(request, options),
  );
  const view = client.typed(
    "t/",
    z.number().refine(() => sleep(5, true).finally(checked.resolve)),
  );
  const calls = [client.put("first", ""), view.put("a", 1)];
  await checked.promise.then(() => sleep(50));
  isRefusing = false;
  await expectInOrder(calls);
});

test("writes that were called while the server was down keep their order", async () => {
  await using link = await FaultyLink.to(portal.endpoints[0]);
  link.isRefusing = true;
  const client = connect(undefined, [link.address]);
  const calls = times(50, (at) => client.put(`down/${at % 20}`, "1"));
  await expect(client.get("a", { timeoutMs: 300 })).rejects.toMatchObject({ notExecuted: true });
  link.isRefusing = false;
  await expectInOrder([...calls, client.put("up", "1")]);
});

test("a backlog on busy keys leaves together, even with reads in between", async () => {
  let [inFlight, most] = [0, 0];
  const client = connect((put) => (request, options) => {
    most = Math.max(most, ++inFlight);
    return put(request, options).finally(() => inFlight--);
  });
  const calls = times(400, (at) => [client.put(`b${at % 2}`, `${at}`), client.get("b0")] as const);
  await expectInOrder(calls.map(([write]) => write));
  for (const [at, [, read]] of calls.entries())
    expect(Number((await read)?.text)).toBeGreaterThanOrEqual(at - 1);
  expect(most).toBeGreaterThan(350);
});

test("a refused write is retried in its place, but not after a later write of its key", async () => {
  let refusals = 3;
  const client = connect(
    (put) => (request, options) =>
      refusals-- > 0 ? Promise.reject(refusal()) : put(request, options),
  );
  await client.get("r");
  await expectInOrder(times(3, (at) => client.put("r", `${at}`)));
  // The first put is rejected, because its lease is gone. It would get another one too late.
  const expiring = { ttlMs: 50_000 };
  for (const _ of times(2, String)) await client.put("r", "earlier", expiring);
  await portal.client.leases.revoke((await client.get("r"))!.lease);
  const [first] = await Promise.allSettled([
    client.put("r", "old", expiring),
    client.put("r", "new"),
  ]);
  expect(first).toMatchObject({ reason: { reason: "aborted", notExecuted: true } });
  expect((await client.get("r"))?.text).toBe("new");
});

test("a burst survives a broken connection in order, and its backoffs share no signal", async () => {
  await using link = await FaultyLink.to(portal.endpoints[0]);
  const client = connect(undefined, [link.address]);
  await client.get("a");
  using listen = vi.spyOn(EventTarget.prototype, "addEventListener");
  link.freeze();
  const writes = times(2_000, (at) => client.put(`burst/${at % 10}`, "1"));
  await vi.waitUntil(() => link.sent.includes("burst/9"), patience);
  link.thaw();
  link.cut();
  await expectInOrder(writes);
  expect((await client.get("burst/9"))?.version).toBe(200);
  expect(listen.mock.calls.length).toBeLessThan(100);
});

test("a client accepts as many calls before it has connected as afterwards", async () => {
  const client = connect();
  const reads = times(10_500, (at) => client.count(`cold/${at}`, { serializable: true }));
  expect(new Set(await Promise.all(reads))).toEqual(new Set([0]));
});
