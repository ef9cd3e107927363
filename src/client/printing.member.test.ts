// Tests that the results of both clients are readable in JSON.stringify and console.log.

import { deepStrictEqual } from "node:assert";
import { inspect } from "node:util";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { toJson } from "../base/encoding/strict-json.ts";
import { Portal } from "../portal.ts";
import { NativeClient } from "../rpc/native/native-client.ts";
import { allKeys, ClientKeySource, LeaseLostError, op } from "./index.ts";

const portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
const { client } = portal;
afterAll(() => portal.close());

/** Checks a value and every object in it, because a program may log any part of a result. */
function expectReadable(value: unknown): void {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return;
  if (!Array.isArray(value))
    expect(JSON.stringify(value) + inspect(value)).not.toMatch(/Buffer|Uint8Array|"0":/);
  for (const part of Object.values(value)) expectReadable(part);
}

test("every result of Client is readable", async () => {
  await using lock = await client.lock("lock", { ttlMs: 600_000 });
  const { revision: startRevision } = await client.put("a", "1");
  await using watcher = client.watch("a", { startRevision, prevKv: true });
  await client.auth.roleAdd("r");
  expectReadable([
    lock,
    await client.put("a", "2", { prevKv: true }),
    await client.getAll(allKeys),
    await client.update("a", () => "3"),
    await client
      .txn()
      .do(op.get("a"), client.txn().do(op.delete("a", { prevKv: true })))
      .commit(),
    await watcher.batches().next(),
    await lock.lease.renew(),
    await lock.lease.timeToLive({ keys: true }),
    await client.leases.list(),
    await client.cluster.memberList(),
    await client.maintenance.status(),
    await client.maintenance.hashKv(),
    await client.auth.roleGrantPermission("r", "read", "a"),
    new LeaseLostError(1n, "it expired"),
  ]);
});

test("every reply of NativeClient is readable", async () => {
  await using native = await NativeClient.connect(String(portal.nativeEndpoints));
  await native.set("n", "1", { ttlMs: 600_000 });
  const found = await native.get("n");
  const lease = await native.leaseTimeToLive(found?.lease ?? 0n, true);
  expect(lease.grantedTtl).toBe(600);
  deepStrictEqual(found, { ...found });
  const watch = await native.watch("n", { prevKv: true });
  expectReadable([
    found,
    lease,
    await native.set("n", "2", { prevKv: true }),
    await watch.next(),
    await native.txn({
      success: [{ operation: { $case: "range", value: { key: Buffer.from("n") } } }],
    }),
    await native.delete("n", { prevKv: true }),
    await native.hello(),
  ]);
});

test("binary values become base64, and results keep their fields", async () => {
  const written = await client.put("é", Uint8Array.of(255));
  deepStrictEqual(written, structuredClone(written));
  const kv = await client.get("é");
  expect(JSON.parse(JSON.stringify(kv))).toMatchObject({
    key: "é",
    value: { base64: "/w==" },
    lease: "0",
  });
  expect(toJson({ kv })).toBe(toJson({ kv: { ...kv } }));
});

test("entries and permissions print as text, but keep their released JSON", async () => {
  await client.put("e", "1");
  await client.auth.roleAdd("e");
  await client.auth.roleGrantPermission("e", "read", "e");
  const role = await client.auth.roleGet("e");
  const { entries } = await new ClientKeySource(client).read(["e"]);
  for (const part of [entries[0], role.permissions[0]]) {
    expect(JSON.stringify(part)).toBe(JSON.stringify({ ...part }));
    expect(inspect(part)).not.toMatch(/Buffer|Uint8Array/);
  }
  expect(JSON.stringify(role)).toContain('"key":"e"');
});

test("a program that defines the JSON of bigints keeps its output", async () => {
  await client.put("b", "1");
  const kv = await client.get("b");
  Reflect.set(BigInt.prototype, "toJSON", () => 0);
  onTestFinished(() => void Reflect.deleteProperty(BigInt.prototype, "toJSON"));
  expect(JSON.stringify(kv)).toBe(JSON.stringify({ ...kv }));
});

test("a logger that prefers toJSON still gets an error's message", () => {
  const error = new LeaseLostError(1n, "it expired");
  expect(JSON.parse(JSON.stringify(error))).toMatchObject({ leaseId: "1", message: error.message });
});
