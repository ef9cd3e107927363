// Tests the npm client etcd3 against Portal, as a Node program written for etcd would use it. etcd3
// has its own retry logic and protobuf code, so it shares nothing with Portal's client.
import assert from "node:assert/strict";
import { Etcd3 } from "etcd3";
import { beforeAll, test } from "vitest";
import { startPortal } from "../support/servers.mjs";
import { until } from "../support/until.mjs";

let client;
beforeAll(async () => {
  const server = await startPortal();
  client = new Etcd3({ hosts: `http://${server.endpoint}` });
  return () => {
    client.close();
    return server.stop();
  };
});

test("puts and gets strings, numbers and missing keys", async () => {
  await client.put("app/name").value("portal");
  await client.put("app/port").value(2379);
  assert.deepEqual(await client.get("app/name").string(), "portal");
  assert.deepEqual(await client.get("app/port").number(), 2379);
  assert.deepEqual(await client.get("app/absent").string(), null);
});

test("reads a prefix with sorting, limits and counts", async () => {
  for (const name of ["c", "a", "b"]) await client.put(`list/${name}`).value(name);
  assert.deepEqual(await client.getAll().prefix("list/").strings(), {
    "list/a": "a",
    "list/b": "b",
    "list/c": "c",
  });
  assert.deepEqual(await client.getAll().prefix("list/").sort("Key", "Descend").limit(2).keys(), [
    "list/c",
    "list/b",
  ]);
  assert.deepEqual(await client.getAll().prefix("list/").count(), 3);
});

test("deletes a key", async () => {
  await client.put("gone").value("was here");
  const { deleted } = await client.delete().key("gone");
  assert.deepEqual(Number(deleted), 1);
  assert.deepEqual(await client.get("gone").exists(), false);
});

test("a transaction compares a value", async () => {
  await client.put("stock").value("5");
  const act = (wanted) =>
    client
      .if("stock", "Value", "==", wanted)
      .then(client.put("stock").value("4"))
      .else(client.get("stock"))
      .commit();
  assert.deepEqual((await act("5")).succeeded, true);
  assert.deepEqual((await act("5")).succeeded, false);
  assert.deepEqual(await client.get("stock").string(), "4");
});

test("software transactional memory serializes concurrent increments", async () => {
  await client.put("counter").value(0);
  const add = () =>
    client.stm({ retries: 100 }).transact(async (tx) => {
      const value = await tx.get("counter").number();
      await tx.put("counter").value(value + 1);
    });
  await Promise.all([add(), add(), add(), add()]);
  assert.deepEqual(await client.get("counter").number(), 4);
});

test("a watch sees puts and deletes", async () => {
  const seen = [];
  const watcher = await client.watch().prefix("watched/").create();
  watcher.on("put", (kv) => seen.push(`put ${kv.key.toString()} ${kv.value.toString()}`));
  watcher.on("delete", (kv) => seen.push(`delete ${kv.key.toString()}`));
  await client.put("watched/x").value("1");
  await client.delete().key("watched/x");
  await until("the watch has two events", () => seen.length >= 2);
  await watcher.cancel();
  assert.deepEqual(seen, ["put watched/x 1", "delete watched/x"]);
});

test("keeps a lease alive, and deletes its key when it is revoked", async () => {
  const lease = client.lease(10);
  await lease.put("leased").value("1");
  await lease.keepaliveOnce();
  assert.deepEqual(await client.get("leased").string(), "1");
  await lease.revoke();
  assert.deepEqual(await client.get("leased").exists(), false);
});

test("a lock has one holder at a time", async () => {
  let inside = 0;
  let most = 0;
  const enter = () =>
    client
      .lock("door")
      .ttl(10)
      .do(async () => {
        inside += 1;
        most = Math.max(most, inside);
        await new Promise((resolve) => setTimeout(resolve, 20));
        inside -= 1;
      });
  const results = await Promise.allSettled([enter(), enter(), enter()]);
  if (!results.some((result) => result.status === "fulfilled")) throw results[0].reason;
  assert.deepEqual(most, 1);
});

test("an election has one leader", async () => {
  const election = client.election("role", 10);
  const campaign = election.campaign("first");
  await new Promise((resolve, reject) => {
    campaign.once("elected", resolve);
    campaign.once("error", reject);
  });
  assert.deepEqual(await election.leader(), "first");
  await campaign.resign();
});

test("lists members and reports status", async () => {
  const { members } = await client.cluster.memberList({});
  assert.deepEqual(members.length, 1);
  assert.deepEqual((await client.maintenance.status({})).version, "3.7.3");
});
