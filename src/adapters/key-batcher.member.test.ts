import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { Client } from "../client/client.ts";
import { connectTransport } from "../client/connection/grpc-transport.ts";
import type { KeyValue } from "../client/kv/key-value.ts";
import { Portal } from "../portal.ts";
import { ExpiringKeys } from "./expiring-keys.ts";
import { KeyBatcher } from "./key-batcher.ts";

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

const names = Array.from({ length: 33 }, (_, at) => String(at));
const increment = (pair: KeyValue | undefined) => String(Number(pair?.text ?? 0) + 1);
const update = (change = increment, ttlMs = 600_000) => ({ change, ttlMs, guess: undefined });

/** Returns a batcher whose client counts its transactions, and awaits `beforeWrite` for each write. */
function open(prefix: string, beforeWrite = async (): Promise<unknown> => undefined) {
  const { endpoints } = portal;
  const limits = { connectTimeoutMs: 60_000, maxReceiveMessageBytes: 4e6 };
  const real = connectTransport({ endpoints, tls: undefined, ...limits });
  const sent = { txns: 0 };
  const txn: typeof real.kv.txn = async (request, options) => {
    sent.txns++;
    if (request.compare?.length) await beforeWrite();
    return real.kv.txn(request, options);
  };
  const transport = { ...real, kv: { ...real.kv, txn } };
  const client = new Client({ endpoints, timeoutMs: 60_000 }, { transport });
  onTestFinished(() => client.close());
  return { batcher: new KeyBatcher(client.namespace(prefix)), sent };
}

test("concurrent calls on different keys share requests, and each gets its own result", async () => {
  const { batcher, sent } = open("own/");
  const ownValue = (name: string) => update(() => name);
  const written = await Promise.all(names.map((name) => batcher.call(name, ownValue(name))));
  // The first call goes alone, and each of the three updates reads and then writes.
  expect([written.map((pair) => pair?.text), sent.txns]).toEqual([names, 6]);
  const read = await Promise.all([...names, "missing"].map((name) => batcher.call(name)));
  expect([read.map((pair) => pair?.text), sent.txns]).toEqual([[...names, undefined], 8]);
});

test("a key that another process keeps changing does not fail the rest of its batch", async () => {
  let conflicts = 6;
  const interfere = async () => conflicts-- > 0 && portal.client.update("hot/5", increment);
  const { batcher } = open("hot/", interfere);
  const keys = names.slice(0, 10);
  await Promise.all(keys.map((name) => batcher.call(name, update())));
  const { kvs } = await portal.client.getAll({ prefix: "hot/" });
  expect(kvs.map(({ text }) => text)).toEqual(keys.map((name) => (name === "5" ? "7" : "1")));
});

test("a function that throws and a value that is too large fail only their own calls", async () => {
  const { batcher } = open("faults/");
  const fail = () => {
    throw new Error("broken");
  };
  for (const change of [fail, () => "x".repeat(2_000_000)]) {
    const calls = [increment, increment, change, increment].map((one, at) =>
      batcher.call(String(at), update(one)),
    );
    const statuses = (await Promise.allSettled(calls)).map(({ status }) => status);
    expect(statuses).toEqual(["fulfilled", "fulfilled", "rejected", "fulfilled"]);
  }
  expect((await batcher.call("1"))?.text).toBe("2");
});

test("a short time to live does not take the lease of a long one", async () => {
  const { batcher } = open("ttl/");
  const calls = [1e9, 1e9, 60_000].map((ttlMs, at) =>
    batcher.call(`${at}`, update(increment, ttlMs)),
  );
  const [, , short] = await Promise.all(calls);
  const { ttlMs } = (await portal.client.leases.timeToLive(short?.lease ?? 0n)) ?? {};
  expect(ttlMs).toBeLessThan(130_000);
});

test("calls that are not awaited keep their order beside batched ones", async () => {
  const keys = new ExpiringKeys(portal.client, "order/");
  const write = (value: string) =>
    keys.update("a", 600_000, () => ({ value, expiresAtMs: Date.now() + 600_000 }));
  const read = async () => (await keys.get("a"))?.value.toString();
  for (const [calls, results] of [
    [() => [write("1"), read()], "1"],
    [() => [write("2"), keys.delete("a"), read()], undefined],
    [() => [write("3"), keys.set("a", "4", 600_000), read()], "4"],
    [() => [write("5"), keys.clear(), read()], undefined],
  ] as const) {
    const outcomes = await Promise.all([keys.get("other"), ...calls()]);
    expect(outcomes.at(-1)).toBe(results);
  }
});
