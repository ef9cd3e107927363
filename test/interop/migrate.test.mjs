// Tests live migration from etcd to Portal and back, under concurrent writes, restarts and
// compactions. It also tests the way back by snapshot, and make-mirror. Source and destination must
// end up with the same data.

import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { allKeys, Client, op } from "../../dist/src/client/index.js";
import { mainScript } from "../support/servers.mjs";
import { until } from "../support/until.mjs";
import { binary } from "./binaries.mjs";
import {
  cheapPasswords,
  closedEndpoint,
  runProgram,
  startProgram,
  startServerForTest,
  temporaryPaths,
} from "./fixtures.mjs";

const newPath = temporaryPaths("migrate");

test.each([
  ["etcd", "portal"],
  ["portal", "etcd"],
])("migrates from %s to %s under write load", async (from, to) => {
  const pair = await startPair(from, to);
  await fill(pair.a, 3_000);
  const stop = startWrites(pair.a);
  const migration = migrate(pair);
  await migration.waitFor(/initial copy complete: /);
  await sleep(1_500);
  migration.cutOver();
  await migration.waitFor(/cutting over/);
  await sleep(1_500);
  // The cut-over waits while the source is still being written to.
  assert.equal(migration.child.exitCode, null);
  await stop({ atLeast: 101 });
  assert.ok((await done(migration, pair)) > 3_000);
});

test.each(["source", "destination"])("survives restarts of the %s", async (side) => {
  const pair = await startPair("etcd", "portal");
  await fill(pair.a, 2_000);
  const stop = startWrites(pair.a);
  const migration = migrate(pair, "--cut-over");
  await migration.waitFor(/initial copy complete: /);
  for (let i = 0; i < 2; i++) {
    await pair.restart(side);
    await sleep(1_200);
  }
  assert.match(migration.stderr, new RegExp(`${side}: .*; retrying\n`));
  await stop();
  await done(migration, pair);
});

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
  await expect.poll(() => pair.b.get("short"), { timeout: 15_000 }).toBeUndefined();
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
  await expect.poll(() => pair.b.get("later"), { timeout: 15_000 }).toBeUndefined();
});

test("migrates maximum-size values, and to a destination with a lower --max-txn-ops", async () => {
  const source = await startServerForTest("etcd");
  const destination = await startServerForTest("portal", { args: ["--max-txn-ops=10"] });
  const [a, b] = [source, destination].map((server) => open(server));
  for (let i = 0; i < 400; i++) await a.put(`k/${i}`, "x".repeat(i * 20));
  const most = 1.5 * 1024 * 1024 - 120;
  for (let i = 0; i < 3; i++) await a.put(`large/${i}`, Buffer.alloc(most, i));
  const pair = { source, destination, a, b };
  // A busy machine can need more than the default 5 s to read these values.
  const migration = migrate(pair, "--command-timeout=60s");
  await migration.waitFor(/caught up with the source/);
  await a.put("large/later", Buffer.alloc(most, 7));
  for (let i = 0; i < 50; i++) await a.delete(`k/${i}`);
  await a.delete({ prefix: "k/1" });
  migration.cutOver();
  await done(migration, pair);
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

test("resumes an interrupted migration with --replace", async () => {
  const pair = await startPair("etcd", "portal");
  await fill(pair.a, 1_000);
  const first = migrate(pair);
  await first.waitFor(/caught up with the source/);
  first.child.kill("SIGINT");
  assert.equal(await first.exited, 5);
  assert.match(first.stderr, /interrupted before the cutover.*\nHint: .*--replace/);
  await pair.a.delete("base/000007");
  await pair.a.put("base/000008", "new");
  await pair.b.put("stray", "1");
  const second = migrate(pair, "--replace", "--cut-over", "-w", "json");
  assert.equal(await second.exited, 0, second.stderr);
  const events = second.events();
  assert.equal(events.find(({ event }) => event === "copied").changed, 3);
  assert.equal(events.at(-1).event, "done");
  assert.equal(events.at(-1).keys, await same(pair.a, pair.b));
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

test("moves data and users from Portal back to etcd by snapshot", async () => {
  const portal = await startServerForTest("portal");
  const client = open(portal);
  const file = newPath("back.db");
  const dataDir = newPath("back");
  await fill(client, 500);
  const { auth } = client;
  await auth.userAdd("root", { password: "rp" });
  await auth.roleAdd("root");
  await auth.userGrantRole("root", "root");
  await auth.enable();
  const asRoot = { auth: { name: "root", password: "rp" } };
  const admin = open(portal, asRoot);
  const flags = [`--endpoints=${portal.endpoint}`, "--user=root:rp"];
  await run(process.execPath, mainScript, "snapshot", "save", file, ...flags);
  await run(process.execPath, mainScript, "snapshot", "verify", file);
  await run(binary("etcdutl"), "snapshot", "restore", file, "--data-dir", dataDir);
  const etcd = await startServerForTest("etcd", { dataDir });
  const there = open(etcd, asRoot);
  await same(admin, there);
  const [ours, theirs] = await Promise.all([
    admin.maintenance.hashKv(),
    there.maintenance.hashKv(),
  ]);
  assert.deepEqual([theirs.hash, theirs.hashRevision], [ours.hash, ours.hashRevision]);
  assert.deepEqual((await there.auth.userList()).users, ["root"]);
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

/** Starts a source and a destination server for the current test, with the clients `a` and `b`. */
async function startPair(from, to) {
  const args = [cheapPasswords];
  const [source, destination] = await Promise.all(
    [from, to].map((kind) => startServerForTest(kind, { dataDir: newPath("data"), args })),
  );
  const pair = {
    source,
    destination,
    a: open(source),
    b: open(destination),
    /** Kills one side with SIGKILL, and restarts it on the same ports and data after 300 ms. */
    async restart(side) {
      const { name, port, peerPort, dataDir } = pair[side];
      await pair[side].kill();
      await sleep(300);
      pair[side] = await startServerForTest(name, { port, peerPort, dataDir, args });
    },
  };
  return pair;
}

function open({ endpoint }, options) {
  const client = new Client({ endpoints: [endpoint], timeoutMs: 20_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

async function fill(client, keys) {
  for (let at = 0; at < keys; at += 100) {
    const puts = Array.from({ length: 100 }, (_, i) =>
      op.put(`base/${String(at + i).padStart(6, "0")}`, `value ${at + i} `.repeat(10)),
    );
    await client
      .txn()
      .do(...puts)
      .commit();
  }
}

/**
 * Starts a mix of puts, deletes and transactions that tolerates server downtime. Returns a function
 * that stops them.
 */
function startWrites(client) {
  let isStopped = false;
  let writes = 0;
  const done = (async () => {
    for (let i = 0; !isStopped; i++) {
      try {
        if (i % 6 === 0) await client.delete({ prefix: `w/${i % 10}` });
        else if (i % 9 === 0) {
          await client
            .txn()
            .do(op.put(`t/${i % 50}`, `${i}`), op.delete(`t/${(i + 7) % 50}`))
            .commit();
        } else await client.put(`w/${i % 300}`, `${i}`);
        writes += 1;
        await sleep(2);
      } catch {
        await sleep(50);
      }
    }
  })();
  onTestFinished(() => {
    isStopped = true;
  });
  return async ({ atLeast = 0 } = {}) => {
    await until(`${atLeast} writes are done`, () => writes >= atLeast);
    isStopped = true;
    await done;
  };
}

function start(args) {
  const program = startProgram(process.execPath, [mainScript, ...args]);
  return Object.assign(program, {
    events: () =>
      program.stdout.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)])),
    waitFor: (pattern) => program.waitForOutput(pattern, () => program.stdout + program.stderr),
    cutOver: () => program.child.stdin.write("c\n"),
  });
}

function migrate(pair, ...flags) {
  return start([
    "migrate",
    "--from",
    pair.source.endpoint,
    "--to",
    pair.destination.endpoint,
    ...flags,
  ]);
}

async function same(a, b, { leases = true } = {}) {
  const facts = async (client) =>
    (await client.getAll(allKeys)).kvs.map((kv) => [
      Buffer.from(kv.key).toString("latin1"),
      Buffer.from(kv.value).toString("latin1"),
      leases ? kv.lease : 0n,
    ]);
  const [ours, theirs] = await Promise.all([facts(a), facts(b)]);
  assert.ok(ours.length > 0);
  assert.deepEqual(theirs, ours);
  return ours.length;
}

async function done(migration, pair) {
  assert.equal(await migration.exited, 0, migration.stderr + migration.stdout);
  const keys = await same(pair.a, pair.b);
  assert.match(
    migration.stdout,
    new RegExp(`both sides hold the same ${keys.toLocaleString("en")} key`),
  );
  return keys;
}

async function run(file, ...args) {
  const { status, stderr } = await runProgram(file, args);
  assert.equal(status, 0, `${args.join(" ")}: ${stderr}`);
}
