// Arguments are either captured at the time of the call or rejected with a reason. They are never
// dropped silently, because an absent protobuf field has a meaning too, such as an empty value or a
// key without a lease.

import { afterAll, beforeAll, expect, test } from "vitest";
import { Status } from "../base/status.ts";
import { Portal } from "../portal.ts";
import { type Client, compare, KeptKeys, op } from "./index.ts";

let portal: Portal;
let client: Client;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  client = portal.client.at(portal.endpoints);
});
afterAll(async () => {
  await client.close();
  await portal.close();
});

const others = [5, 5n, null, undefined, true, [65], { a: 1 }, new Date(), Promise.resolve("x")];
const refused = { code: Status.INVALID_ARGUMENT, name: "PortalError" };

test("accepts every kind of byte buffer as a key or value", async () => {
  const memory = Uint8Array.of(65, 66, 67);
  for (const form of [memory.subarray(1), new DataView(memory.buffer, 1), memory.buffer.slice(1)]) {
    await client.put(form as never, form as never);
    expect((await client.get("BC"))?.text).toBe("BC");
    const isSame = compare.value("BC", "=", form as never);
    const deletion = op.delete({ prefix: form as never });
    expect(await client.txn().when(isSame).do(deletion).commit()).toMatchObject({
      succeeded: true,
      results: [{ deleted: 1 }],
    });
  }
});

test("lets the caller reuse a buffer immediately after the call", async () => {
  const kept = new KeptKeys({}, { client });
  const given = () => Buffer.from("before");
  const buffers = [given(), given(), given(), given()] as const;
  const isSame = compare.value("before", "=", buffers[0]);
  const calls = [
    client.put(buffers[1], buffers[1]),
    client.txn().do(op.put("txn", buffers[2])).commit(),
    kept.put("kept", buffers[3]),
  ];
  for (const buffer of buffers) buffer.fill("x");
  await Promise.all(calls);
  for (const key of ["before", "txn", "kept"]) expect((await client.get(key))?.text).toBe("before");
  expect((await client.txn().when(isSame).commit()).succeeded).toBe(true);
  await kept.close();
});

test("rejects keys and values that are neither strings nor bytes, and deletes nothing", async () => {
  await client.put("safe", "1");
  for (const other of others as never[]) {
    await expect(client.put("a", other)).rejects.toMatchObject(refused);
    await expect(client.put(other, "a")).rejects.toMatchObject(refused);
    await expect(client.delete(other)).rejects.toMatchObject(refused);
    await expect(client.delete({ prefix: other })).rejects.toMatchObject(refused);
    await expect(client.getAll({ from: other })).rejects.toMatchObject(refused);
    expect(() => op.put("a", other)).toThrow("pass a string, or bytes");
  }
  await expect(client.delete({ all: false } as never)).rejects.toMatchObject(refused);
  expect((await client.get("safe"))?.text).toBe("1");
  expect(await client.get("a")).toBeUndefined();
});

test("rejects an invalid lease, TTL, lock name or enumerated option", async () => {
  for (const lease of [5, "5", null, {}, Promise.resolve(5n)] as never[]) {
    await expect(client.put("a", "1", { lease })).rejects.toThrow("Cannot attach a key to");
  }
  for (const other of [null, undefined, {}, "soon", Number.NaN] as never[]) {
    await expect(client.lease(other)).rejects.toThrow(/must be a (finite )?number/);
  }
  for (const other of [null, undefined, {}] as never[]) {
    await expect(client.lock(other)).rejects.toMatchObject(refused);
    await expect(client.election(other).leader()).rejects.toMatchObject(refused);
  }
  expect(() => compare.version("a", ">=" as never, 1)).toThrow("expected one of =, !=, >, <");
  const sortBy = "age" as never;
  await expect(client.getAll({ all: true }, { sortBy })).rejects.toMatchObject(refused);
  expect(() => client.watch("a", { ignore: "put" as never })).toThrow("puts, deletes");
  const lease = await client.lease(59.5);
  expect(lease.grantedTtlSeconds).toBe(60);
  await lease.revoke();
});

test("KeptKeys still writes valid keys after rejecting an invalid one", async () => {
  const kept = new KeptKeys({}, { client });
  for (const other of others as never[]) {
    await expect(kept.put("wrong", other)).rejects.toMatchObject(refused);
  }
  await expect(kept.put("", "1")).rejects.toMatchObject(refused);
  await kept.put("right", "1");
  expect((await client.get("right"))?.text).toBe("1");
  await kept.close();
});
