import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { Portal } from "../../portal.ts";
import { PortalError } from "../errors.ts";
import { KeptKeys } from "./kept-keys.ts";
import type { Lease } from "./lease.ts";

ignoreStalls();

let portal: Portal;

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

async function textOf(key: string): Promise<string | undefined> {
  return (await portal.client.get(key))?.text;
}

test("keeps all keys on one lease until they are deleted or the owner is closed", async () => {
  const { client } = portal;
  const keys = new KeptKeys({}, { client });
  await Promise.all(Array.from({ length: 250 }, (_, i) => keys.put(`many/${i}`, `${i}`)));
  const { kvs } = await client.getAll({ prefix: "many/" });
  expect(kvs).toHaveLength(250);
  expect(new Set(kvs.map((kv) => kv.lease)).size).toBe(1);
  await keys.put("many/0", "new");
  expect(await textOf("many/0")).toBe("new");
  await keys.delete("many/0");
  expect(await textOf("many/0")).toBeUndefined();
  await keys.close();
  expect((await client.kv.count({ prefix: "many/" })).count).toBe(0);
  await expect(keys.put("many/1", "")).rejects.toMatchObject({ reason: "closed" });
});

test("rewrites the keys after the lease is lost", async () => {
  const { client } = portal;
  const keys = new KeptKeys({ ttlSeconds: 1 }, { client });
  await keys.put("lost/a", "1");
  await keys.put("lost/b", "2");
  const lease = (await client.get("lost/a"))?.lease as bigint;
  await client.leases.revoke(lease);
  await vi.waitFor(async () => {
    expect(await textOf("lost/a")).toBe("1");
    expect(await textOf("lost/b")).toBe("2");
  }, patience);
  await keys.close();
});

test("rewrites the keys on a new lease when the lease is lost during the write", async () => {
  const client = portal.client.at(portal.endpoints);
  const keys = new KeptKeys({}, { client });
  const grant = client.lease.bind(client);
  let first: Lease | undefined;
  vi.spyOn(client, "lease").mockImplementation(async (ttlSeconds) => {
    const lease = await grant(ttlSeconds);
    first ??= lease;
    return lease;
  });
  const begin = client.txn.bind(client);
  vi.spyOn(client, "txn").mockImplementationOnce(() => {
    // Simulate a suspended owner, whose clock says that the lease has expired while the store still
    // has it.
    first?.noteLost("it could not be renewed in time", undefined);
    return begin();
  });
  await keys.put("asleep/a", "1");
  const lease = (await client.get("asleep/a"))?.lease;
  expect(lease).toBeDefined();
  expect(lease).not.toBe(first?.id);
  await keys.close();
  await client.close();
});

test("restores a key that another client deleted, and leaves one that another client overwrote", async () => {
  const { client } = portal;
  const keys = new KeptKeys({ checkMs: 50 }, { client });
  await keys.put("shared/a", "ours");
  await client.delete("shared/a");
  await vi.waitFor(async () => expect(await textOf("shared/a")).toBe("ours"), patience);
  await client.put("shared/a", "theirs");
  await keys.delete("shared/a");
  await keys.close();
  expect(await textOf("shared/a")).toBe("theirs");
});

test("retries a deletion that failed because the store was unreachable", async () => {
  const client = portal.client.at(portal.endpoints);
  const keys = new KeptKeys({}, { client });
  await Promise.all([keys.put("away/a", "1"), keys.put("away/b", "2")]);
  vi.spyOn(client, "txn").mockImplementationOnce(() => {
    throw new PortalError(Status.UNAVAILABLE, "away");
  });
  await expect(keys.delete("away/a")).rejects.toMatchObject({ reason: "unavailable" });
  await vi.waitFor(async () => expect(await textOf("away/a")).toBeUndefined(), patience);
  expect(await textOf("away/b")).toBe("2");
  await keys.close();
  await client.close();
});

test("keeps the keys of a user who may write but not read them", async () => {
  await using secured = await Portal.start({ memory: true, flags: { "bcrypt-cost": "4" } });
  const { auth } = secured.client;
  for (const name of ["root", "writer"]) {
    await auth.userAdd(name, { password: name });
    await auth.roleAdd(name);
    await auth.userGrantRole(name, name);
  }
  await auth.roleGrantPermission("writer", "write", "a");
  await auth.enable();
  await using writer = secured.client.as(await auth.authenticate("writer", "writer"));
  await using keys = new KeptKeys(writer);
  await keys.put("a", "1");
  const token = await auth.authenticate("root", "root");
  expect((await secured.client.get("a", { token }))?.text).toBe("1");
});
