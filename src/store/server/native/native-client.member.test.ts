// Tests the native protocol's client against a running member, including authentication and TLS.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { isShort } from "../../../../test/support/length.ts";
import { Status } from "../../../base/status.ts";
import { Portal } from "../../../portal.ts";
import { NativeClient } from "../../../rpc/native/native-client.ts";
import { Permission_Type } from "../../../wire/generated/auth.ts";
import { Event_Type } from "../../../wire/generated/portal.ts";
import { AuthFixture, addRole, addUser } from "../testing/auth-fixture.ts";

let portal: Portal;
let client: NativeClient;

beforeAll(async () => {
  portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
  client = await NativeClient.connect({ address: portal.nativeEndpoints[0] as string });
});

afterAll(async () => {
  await client.close();
  await portal.close();
});

const text = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString();

test("an embedded member does not serve the native protocol by default", async () => {
  await using other = await Portal.start({ memory: true });
  expect(other.nativeEndpoints).toEqual([]);
});

test("sets, gets and deletes keys, and returns previous values", async () => {
  const first = await client.set("a", "1");
  const second = await client.set("a", "2", { prevKv: true });
  expect(second.revision).toBe(first.revision + 1);
  expect(text(second.prevKv?.value)).toBe("1");
  const found = await client.get("a");
  expect([text(found?.value), found?.version, found?.modRevision]).toEqual([
    "2",
    2,
    second.revision,
  ]);
  expect(await client.get("none")).toBeUndefined();
  await client.set("empty", "");
  expect(await client.get("empty")).toMatchObject({ found: true, version: 1 });
  expect((await client.delete("a")).deleted).toBe(1);
  expect((await client.get("a", { serializable: true }))?.found).toBeUndefined();
  await expect(client.set("none", "", { ignoreValue: true })).rejects.toThrow("key not found");
});

test.skipIf(isShort)("matches thousands of concurrent requests to their responses", async () => {
  const numbers = Array.from({ length: 2000 }, (_, i) => i);
  await Promise.all(numbers.map((i) => client.set(`many/${i}`, String(i))));
  const values = await Promise.all(numbers.map((i) => client.get(`many/${i}`)));
  expect(values.map((found) => Number(text(found?.value)))).toEqual(numbers);
  const rangeEnd = Buffer.from("many0");
  const range = await client.range({ key: Buffer.from("many/"), rangeEnd, limit: 3 });
  expect([range.kvs.length, range.more, range.count]).toEqual([3, true, 2000]);
});

test("runs a transaction with several operations", async () => {
  const key = Buffer.from("t");
  const set = { $case: "set" as const, value: { key, value: Buffer.from("1") } };
  const range = { $case: "range" as const, value: { key } };
  const request = {
    compare: [{ key, targetUnion: { $case: "version" as const, value: 0n } }],
    success: [{ operation: set }, { operation: range }],
    failure: [{ operation: range }],
  };
  const reply = await client.txn(request);
  expect(reply.succeeded).toBe(true);
  expect(reply.results.map(({ result }) => result?.$case)).toEqual(["set", "range"]);
  expect((await client.txn(request)).succeeded).toBe(false);
});

test("grants, renews and revokes a lease, and reports one that no longer exists", async () => {
  const { lease, ttl } = await client.grantLease(100);
  expect(ttl).toBe(100);
  await client.set("leased", "1", { lease });
  expect((await client.keepLeaseAlive(lease)).ttl).toBe(100);
  expect((await client.leaseTimeToLive(lease, true)).keys.map(text)).toEqual(["leased"]);
  await client.revokeLease(lease);
  expect(await client.get("leased")).toBeUndefined();
  expect((await client.keepLeaseAlive(lease)).ttl).toBe(0);
  await expect(client.revokeLease(lease)).rejects.toMatchObject({ code: Status.NOT_FOUND });
});

test("a watch delivers past and new events", async () => {
  const { revision } = await client.set("w/1", "a");
  const watch = await client.watch("w/", { rangeEnd: Buffer.from("w0"), startRevision: revision });
  await client.set("w/2", "b");
  await client.delete("w/1");
  const seen: string[] = [];
  for await (const { type, kv } of watch) {
    seen.push(`${type === Event_Type.DELETE ? "delete" : "set"} ${text(kv?.key)}`);
    if (seen.length === 3) break;
  }
  expect(seen).toEqual(["set w/1", "set w/2", "delete w/1"]);
});

test.skipIf(isShort)("an unread watch applies backpressure and loses no events", async () => {
  const reader = await NativeClient.connect({ address: portal.nativeEndpoints[0] as string });
  const watch = await reader.watch("slow");
  const count = 15_000;
  for (let i = 0; i < count; i += 1000) {
    await Promise.all(Array.from({ length: 1000 }, (_, j) => client.set("slow", String(i + j))));
  }
  let next = 0;
  for await (const { kv } of watch) {
    if (text(kv?.value) !== String(next)) break;
    if (++next === count) break;
  }
  expect(next).toBe(count);
  await reader.close();
});

test("a watch fails if its start revision has been compacted", async () => {
  const { revision } = await client.set("c", "1");
  await portal.client.kv.compact(revision);
  const watch = await client.watch("c", { startRevision: 1 });
  await expect(watch.next()).rejects.toThrow(/compacted/);
});

test("hello reports the limits, and calls fail after the connection is closed", async () => {
  const other = await NativeClient.connect({ address: portal.nativeEndpoints[0] as string });
  expect(await other.hello()).toMatchObject({ version: 1, maxPayloadBytes: 2_097_152 });
  await other.close();
  await expect(other.get("a")).rejects.toMatchObject({ code: Status.UNAVAILABLE });
});

test("rejects anonymous calls and enforces each user's roles", async () => {
  const fixture = await AuthFixture.start({ "listen-native-urls": "127.0.0.1:0" });
  try {
    const root = await fixture.enable();
    await addRole(root, "r", [[Permission_Type.READWRITE, "a", "b"]]);
    await addUser(root, "alice", "secret", ["r"]);
    const address = (fixture.server.nativeUrls[0] as string).replace("tcp://", "");
    const anonymous = await NativeClient.connect({ address });
    await expect(anonymous.get("a")).rejects.toThrow("user name is empty");
    await expect(anonymous.authenticate({ name: "alice", password: "wrong" })).rejects.toThrow(
      "authentication failed",
    );
    const { token } = await anonymous.authenticate({ name: "alice", password: "secret" });
    const alice = await NativeClient.connect({ address, user: { token } });
    for (const one of [anonymous, alice]) {
      await one.set("a", "1");
      expect(text((await one.get("a"))?.value)).toBe("1");
      await expect(one.set("c", "1")).rejects.toMatchObject({ code: Status.PERMISSION_DENIED });
      await expect(one.get("c")).rejects.toMatchObject({ code: Status.PERMISSION_DENIED });
      await expect(one.delete("c")).rejects.toMatchObject({ code: Status.PERMISSION_DENIED });
      await expect(one.watch("c")).rejects.toMatchObject({ code: Status.PERMISSION_DENIED });
      expect(await one.watch("a")).toBeDefined();
      await one.close();
    }
    const mallory = NativeClient.connect({ address, user: { token: "made-up.1" } });
    await expect(mallory).rejects.toThrow("invalid auth token");
  } finally {
    await fixture.close();
  }
});

test("works over TLS with the member's certificate", async () => {
  const folder = await mkdtemp(join(tmpdir(), "portal-native-tls-"));
  const flags = { "listen-native-urls": "tls://127.0.0.1:0", "auto-tls": "true" };
  const secured = await Portal.start({ dataDir: folder, flags });
  try {
    const [address = ""] = secured.nativeEndpoints;
    const tls = { rejectUnauthorized: false };
    await using secret = await NativeClient.connect({ address, tls });
    await secret.set("a", "1");
    expect(text((await secret.get("a"))?.value)).toBe("1");
  } finally {
    await secured.close();
    await rm(folder, { recursive: true });
  }
});

test("rejects unknown request fields by their path, and encodes strings as bytes", async () => {
  await expect(client.set("f/1", "1", { ttl: 5 } as never)).rejects.toThrow(
    "request.ttl: unknown field",
  );
  await expect(client.set("f/1", "1", { lease: Promise.resolve() } as never)).rejects.toThrow(
    "must be bigints",
  );
  await expect(client.txn({ compare: [{ key: "f/1", version: 3 }] } as never)).rejects.toThrow(
    "request.compare.0.version",
  );
  await client.txn({
    success: [{ operation: { $case: "set", value: { key: "f/1", value: "7" } } }],
  } as never);
  await expect(client.range({ key: "f/", sortOrder: "DESCEND" } as never)).rejects.toThrow(
    "request.sortOrder",
  );
  const { kvs } = await client.range({ key: "f/", rangeEnd: "f0" } as never);
  expect(kvs.map(({ value }) => text(value))).toEqual(["7"]);
});

test("accepts a record from a read as the input of a write", async () => {
  const { lease } = await client.grantLease({ ttlMs: 600_000 });
  await client.set("g/1", "1", { lease });
  const found = await client.get("g/1");
  await client.set("g/2", "2", found);
  const copy = { ...found, key: Buffer.from("g/3") };
  await client.txn({ success: [{ operation: { $case: "set", value: copy } }] });
  const copies = await Promise.all(["g/2", "g/3"].map(client.get as never, client));
  expect(copies).toMatchObject([{ lease }, { lease }]);
  for (const more of [{ prefix: true }, { range_end: "h" }, { rangeEnd: "h", limit: 1 }]) {
    await expect(client.delete("g/", more as never)).rejects.toThrow("unknown field");
  }
  await expect(client.get("g/1", { revision: 1 } as never)).rejects.toThrow("request.revision");
  await expect(client.txn({ when: [{}] } as never)).rejects.toThrow("request.when");
});
