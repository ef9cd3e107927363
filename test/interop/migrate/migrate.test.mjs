// Tests live migration from etcd to Portal, under concurrent writes, restarts and compactions. Source
// and destination must end up with the same data. It also tests make-mirror.
import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { allKeys } from "../../../dist/src/client/index.js";
import { closedEndpoint } from "../fixtures.mjs";
import {
  done,
  fill,
  migrate,
  migrateAcrossRestarts,
  migrateUnderLoad,
  open,
  start,
  startPair,
  startWrites,
} from "./migration-steps.mjs";

test("migrates from etcd to portal under write load", () => migrateUnderLoad("etcd", "portal"));

test("survives restarts of the destination", () => migrateAcrossRestarts("destination"));

test("recovers when the source compacts revisions that are not yet copied", async () => {
  const pair = await startPair("etcd", "portal");
  await fill(pair.a, 1_000);
  const migration = migrate(pair);
  await migration.waitFor(/caught up with the source/);
  migration.child.kill("SIGSTOP");
  // The restart ends the watch, whose socket would otherwise buffer the events that follow.
  await pair.restart("source");
  await startWrites(pair.a)({ atLeast: 100 });
  await pair.a.delete({ prefix: "base/0000" });
  const { revision } = await pair.a.kv.count(allKeys);
  await pair.a.kv.compact(revision, { physical: true });
  migration.child.kill("SIGCONT");
  await migration.waitFor(/compacted changes that were not copied yet; comparing again/);
  migration.cutOver();
  await done(migration, pair);
});

test("migrates leases with their keys", async () => {
  const pair = await startPair("etcd", "portal");
  const kept = await pair.a.lease(3);
  await pair.a.put("kept", "1", { lease: kept });
  const short = await pair.a.lease(2, { keepAlive: false });
  await pair.a.put("short", "1", { lease: short });
  const migration = migrate(pair);
  await migration.waitFor(/caught up with the source/);
  const later = await pair.a.lease(3);
  await pair.a.put("later", "1", { lease: later });
  const ended = await pair.a.lease(60);
  await pair.a.put("ended", "1", { lease: ended });
  await ended.revoke();
  await sleep(4_000); // Wait until any lease that is not renewed has expired.
  assert.equal((await pair.b.get("kept")).lease, kept.id);
  assert.equal((await pair.b.get("later")).lease, later.id);
  await expect.poll(() => pair.b.get("short")).toBeUndefined();
  migration.cutOver();
  await done(migration, pair);
  const ids = (await pair.b.leases.list()).ids;
  assert.deepEqual(ids.toSorted(), [kept.id, later.id].toSorted());
  // The holder of `kept` switches to the destination.
  const taken = await pair.b.leases.keepAlive(kept.id);
  assert.equal(taken.grantedTtlSeconds, 3);
  await sleep(4_500);
  assert.ok(await pair.b.get("kept"));
  // The holder of `later` did not switch, so its lease has expired.
  await expect.poll(() => pair.b.get("later")).toBeUndefined();
});

test("migrates with authentication enabled on both sides", async () => {
  const pair = await startPair("etcd", "portal");
  await fill(pair.a, 200);
  for (const client of [pair.a, pair.b]) {
    await client.auth.userAdd("root", { password: "rp" });
    await client.auth.roleAdd("root");
    await client.auth.userGrantRole("root", "root");
    await client.auth.userAdd("ann", { password: "ap" });
    await client.auth.enable();
  }
  const anonymous = migrate(pair);
  assert.equal(await anonymous.exited, 1);
  assert.match(anonymous.stderr, /user name is empty\nHint: .*--from-user/);
  const less = migrate(pair, "--from-user=ann:ap", "--user=root:rp");
  assert.equal(await less.exited, 1);
  assert.match(less.stderr, /permission denied/);
  const migration = migrate(pair, "--from-user=root:rp", "--user=root:rp");
  await migration.waitFor(/the source has users, .*\n[\s\S]*caught up with the source/);
  const auth = { name: "root", password: "rp" };
  const a = open(pair.source, { auth });
  const b = open(pair.destination, { auth });
  await a.put("later", "1");
  await a.auth.roleAdd("advances the auth revision");
  await b.auth.roleAdd("advances the auth revision");
  await a.put("later", "2");
  migration.cutOver();
  await done(migration, { a, b });
});

test("rejects a non-empty destination and invalid endpoints", async () => {
  const pair = await startPair("etcd", "portal");
  await pair.b.put("there", "1");
  const full = migrate(pair);
  assert.equal(await full.exited, 1);
  assert.match(full.stderr, /the destination is not empty: it has 1 keys\nHint: pass --replace/);
  const closed = await closedEndpoint();
  const nowhere = start(["migrate", "--from", closed, "--to", pair.destination.endpoint]);
  assert.equal(await nowhere.exited, 1);
  assert.match(nowhere.stderr, new RegExp(`nothing is listening on ${closed}`));
  const itself = start(["migrate", "--from", pair.source.endpoint, "--to", pair.source.endpoint]);
  assert.equal(await itself.exited, 128);
  assert.equal(await start(["migrate"]).exited, 128);
});

test("fails when another client has written to the destination", async () => {
  const pair = await startPair("etcd", "portal");
  await fill(pair.a, 100);
  const migration = migrate(pair);
  await migration.waitFor(/caught up with the source/);
  await pair.b.put("base/000001", "from another client");
  migration.cutOver();
  assert.equal(await migration.exited, 1);
  assert.match(migration.stderr, /the two sides differ: .*different: "base\/000001"/);
});

test("make-mirror maps prefixes and survives restarts of either side", async () => {
  const pair = await startPair("portal", "etcd");
  await fill(pair.a, 300);
  await pair.a.put("other", "1");
  const from = `--endpoints=${pair.source.endpoint}`;
  const to = pair.destination.endpoint;
  const plain = start(["make-mirror", to, "--prefix", "base/0000", from]);
  const moved = start(["make-mirror", to, "--prefix=base/", "--dest-prefix=copy/", from]);
  const bare = start(["make-mirror", to, "--prefix=base/", "--no-dest-prefix", from]);
  const mirrored = (key, wanted) =>
    expect.poll(async () => (await pair.b.get(key))?.text).toBe(wanted);
  await mirrored("copy/000299", "value 299 ".repeat(10));
  await mirrored("000299", "value 299 ".repeat(10));
  await pair.a.put("base/000001", "new");
  await pair.a.delete("base/000002");
  await mirrored("base/000001", "new");
  await mirrored("copy/000001", "new");
  await mirrored("000001", "new");
  await mirrored("copy/000002", undefined);
  await pair.restart("destination");
  await pair.a.put("base/000003", "after a restart there");
  await mirrored("copy/000003", "after a restart there");
  await pair.restart("source");
  await pair.a.put("base/000004", "after a restart here");
  await mirrored("copy/000004", "after a restart here");
  assert.equal(await pair.b.get("other"), undefined);
  // This key is outside the prefix that `plain` mirrors.
  assert.equal(await pair.b.get("base/000299"), undefined);
  for (const { child } of [plain, moved, bare]) child.kill("SIGTERM");
  assert.deepEqual(await Promise.all([plain.exited, moved.exited, bare.exited]), [0, 0, 0]);
  assert.match(moved.stdout, /^3\d\d\n$/);
});
