// Tests live migration from etcd to Portal and back, under concurrent writes, restarts and
// compactions. It also tests the way back by snapshot, and make-mirror. Source and destination must
// end up with the same data. Prints "N passed, N failed".
import { strict as assert } from "node:assert";
import { execFile, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { allKeys, Client, op } from "../../dist/src/client/index.js";
import { startEtcd, startPortal } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { Suite } from "./support/suite.mjs";
import { until } from "./support/until.mjs";

const suite = new Suite("migrate");
const program = fileURLToPath(new URL("../../dist/src/main.js", import.meta.url));
const root = mkdtempSync(join(tmpdir(), "portal-migrate-"));
const servers = {
  etcd: (options = {}) => startEtcd({ ...options, binary: binary("etcd") }),
  portal: (options = {}) => startPortal(options),
};

try {
  await suite.test("migrates from etcd to Portal under write load", () => move("etcd", "portal"));
  await suite.test("migrates from Portal to etcd under write load", () => move("portal", "etcd"));
  await suite.test("survives restarts of the source", () => restarted("source"));
  await suite.test("survives restarts of the destination", () => restarted("destination"));
  await suite.test(
    "recovers when the source compacts revisions that are not yet copied",
    compacted,
  );
  await suite.test("migrates leases with their keys", withLeases);
  await suite.test(
    "migrates maximum-size values, and to a destination with a lower --max-txn-ops",
    limits,
  );
  await suite.test("migrates with authentication enabled on both sides", withUsers);
  await suite.test("rejects a non-empty destination and invalid endpoints", refusals);
  await suite.test("resumes an interrupted migration with --replace", resumed);
  await suite.test("fails when another client has written to the destination", differing);
  await suite.test("moves data and users from Portal back to etcd by snapshot", backBySnapshot);
  await suite.test("make-mirror maps prefixes and survives restarts of either side", mirror);
} finally {
  rmSync(root, { recursive: true, force: true });
}
suite.finish();

/** Starts a source and a destination server, each with a client, and passes them to `use`. */
async function withPair(from, to, use) {
  const options = () => ({ dataDir: mkdtempSync(join(root, "data-")) });
  const sides = { from: options(), to: options() };
  const source = await servers[from](sides.from);
  const destination = await servers[to](sides.to);
  const open = ({ endpoint }) => new Client({ endpoints: [endpoint], timeoutMs: 20_000 });
  const pair = {
    source,
    destination,
    a: open(source),
    b: open(destination),
    /** Kills one side with SIGKILL, and restarts it on the same ports and data after `gapMs`. */
    async restart(side, gapMs = 300) {
      const old = pair[side];
      await old.kill();
      await sleep(gapMs);
      const { port, peerPort, dataDir } = old;
      const name = side === "source" ? from : to;
      pair[side] = await servers[name]({ port, peerPort, dataDir });
    },
  };
  try {
    return await use(pair);
  } finally {
    await Promise.all([pair.a.close(), pair.b.close()]);
    await Promise.all([pair.source.stop(), pair.destination.stop()]);
  }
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
      } catch {
        await sleep(50);
      }
    }
  })();
  return async ({ atLeast = 0 } = {}) => {
    await until(`${atLeast} writes are done`, () => writes >= atLeast);
    isStopped = true;
    await done;
  };
}

function start(args) {
  const child = spawn(process.execPath, [program, ...args], { stdio: ["pipe", "pipe", "pipe"] });
  let out = "";
  let err = "";
  child.stdout.on("data", (chunk) => {
    out += chunk;
  });
  child.stderr.on("data", (chunk) => {
    err += chunk;
  });
  const ended = new Promise((resolve) => child.on("exit", resolve));
  return {
    child,
    ended,
    events: () => out.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line)])),
    out: () => out,
    err: () => err,
    async waitForOutput(pattern) {
      for (let tries = 0; tries < 250 && !pattern.test(out + err); tries++) await sleep(100);
      assert.match(out + err, pattern);
    },
    cutOver: () => child.stdin.write("c\n"),
  };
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
  assert.equal(await migration.ended, 0, migration.err() + migration.out());
  const keys = await same(pair.a, pair.b);
  assert.match(
    migration.out(),
    new RegExp(`both sides hold the same ${keys.toLocaleString("en")} key`),
  );
  return keys;
}

function move(from, to) {
  return withPair(from, to, async (pair) => {
    await fill(pair.a, 3_000);
    const stop = startWrites(pair.a);
    const migration = migrate(pair);
    await migration.waitForOutput(/initial copy complete: /);
    await sleep(1_500);
    migration.cutOver();
    await migration.waitForOutput(/cutting over/);
    await sleep(1_500);
    // The cut-over waits while the source is still being written to.
    assert.equal(migration.child.exitCode, null);
    await stop({ atLeast: 101 });
    assert.ok((await done(migration, pair)) > 3_000);
  });
}

function restarted(side) {
  return withPair("etcd", "portal", async (pair) => {
    await fill(pair.a, 2_000);
    const stop = startWrites(pair.a);
    const migration = migrate(pair, "--cut-over");
    await migration.waitForOutput(/initial copy complete: /);
    for (let i = 0; i < 2; i++) {
      await pair.restart(side);
      await sleep(1_200);
    }
    assert.match(migration.err(), new RegExp(`${side}: .*; retrying\n`));
    await stop();
    await done(migration, pair);
  });
}

function compacted() {
  return withPair("etcd", "portal", async (pair) => {
    await fill(pair.a, 1_000);
    const migration = migrate(pair);
    await migration.waitForOutput(/caught up with the source/);
    migration.child.kill("SIGSTOP");
    const stop = startWrites(pair.a);
    await sleep(1_500);
    await stop();
    await pair.a.delete({ prefix: "base/0000" });
    const { revision } = await pair.a.kv.count(allKeys);
    await pair.a.kv.compact(revision, { physical: true });
    // Restart the source, because the open watch stream may still buffer the compacted events.
    await pair.restart("source");
    migration.child.kill("SIGCONT");
    await migration.waitForOutput(/compacted changes that were not copied yet; comparing again/);
    migration.cutOver();
    await done(migration, pair);
  });
}

function withLeases() {
  return withPair("etcd", "portal", async (pair) => {
    const kept = await pair.a.lease(3);
    await pair.a.put("kept", "1", { lease: kept });
    const short = await pair.a.lease(2, { keepAlive: false });
    await pair.a.put("short", "1", { lease: short });
    const migration = migrate(pair);
    await migration.waitForOutput(/caught up with the source/);
    const later = await pair.a.lease(3);
    await pair.a.put("later", "1", { lease: later });
    const ended = await pair.a.lease(60);
    await pair.a.put("ended", "1", { lease: ended });
    await ended.revoke();
    await sleep(4_000); // Wait until any lease that is not renewed has expired.
    assert.equal((await pair.b.get("kept")).lease, kept.id);
    assert.equal((await pair.b.get("later")).lease, later.id);
    assert.equal(await pair.b.get("short"), undefined);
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
    assert.equal(await pair.b.get("later"), undefined);
  });
}

async function limits() {
  const source = await servers.etcd();
  const destination = await servers.portal({ args: ["--max-txn-ops=10"] });
  const [a, b] = [source, destination].map(({ endpoint }) => new Client({ endpoints: [endpoint] }));
  try {
    for (let i = 0; i < 400; i++) await a.put(`k/${i}`, "x".repeat(i * 20));
    const most = 1.5 * 1024 * 1024 - 120;
    for (let i = 0; i < 3; i++) await a.put(`large/${i}`, Buffer.alloc(most, i));
    const pair = { source, destination, a, b };
    const migration = migrate(pair);
    await migration.waitForOutput(/caught up with the source/);
    await a.put("large/later", Buffer.alloc(most, 7));
    for (let i = 0; i < 50; i++) await a.delete(`k/${i}`);
    await a.delete({ prefix: "k/1" });
    migration.cutOver();
    await done(migration, pair);
  } finally {
    await Promise.all([a.close(), b.close()]);
    await Promise.all([source.stop(), destination.stop()]);
  }
}

function withUsers() {
  return withPair("etcd", "portal", async (pair) => {
    await fill(pair.a, 200);
    for (const client of [pair.a, pair.b]) {
      await client.auth.userAdd("root", { password: "rp" });
      await client.auth.roleAdd("root");
      await client.auth.userGrantRole("root", "root");
      await client.auth.userAdd("ann", { password: "ap" });
      await client.auth.enable();
    }
    const anonymous = migrate(pair);
    assert.equal(await anonymous.ended, 1);
    assert.match(anonymous.err(), /user name is empty\nHint: .*--from-user/);
    const less = migrate(pair, "--from-user=ann:ap", "--user=root:rp");
    assert.equal(await less.ended, 1);
    assert.match(less.err(), /permission denied/);
    const migration = migrate(pair, "--from-user=root:rp", "--user=root:rp");
    await migration.waitForOutput(/the source has users, .*\n[\s\S]*caught up with the source/);
    const auth = { name: "root", password: "rp" };
    const a = new Client({ endpoints: [pair.source.endpoint], auth });
    const b = new Client({ endpoints: [pair.destination.endpoint], auth });
    try {
      await a.put("later", "1");
      await a.auth.roleAdd("advances the auth revision");
      await b.auth.roleAdd("advances the auth revision");
      await a.put("later", "2");
      migration.cutOver();
      await done(migration, { a, b });
    } finally {
      await Promise.all([a.close(), b.close()]);
    }
  });
}

function refusals() {
  return withPair("etcd", "portal", async (pair) => {
    await pair.b.put("there", "1");
    const full = migrate(pair);
    assert.equal(await full.ended, 1);
    assert.match(full.err(), /the destination is not empty: it has 1 keys\nHint: pass --replace/);
    const nowhere = start(["migrate", "--from", "127.0.0.1:1", "--to", pair.destination.endpoint]);
    assert.equal(await nowhere.ended, 1);
    assert.match(nowhere.err(), /nothing is listening on 127\.0\.0\.1:1/);
    const itself = start(["migrate", "--from", pair.source.endpoint, "--to", pair.source.endpoint]);
    assert.equal(await itself.ended, 128);
    assert.equal(await start(["migrate"]).ended, 128);
  });
}

function resumed() {
  return withPair("etcd", "portal", async (pair) => {
    await fill(pair.a, 1_000);
    const first = migrate(pair);
    await first.waitForOutput(/caught up with the source/);
    first.child.kill("SIGINT");
    assert.equal(await first.ended, 5);
    assert.match(first.err(), /interrupted before the cutover.*\nHint: .*--replace/);
    await pair.a.delete("base/000007");
    await pair.a.put("base/000008", "new");
    await pair.b.put("stray", "1");
    const second = migrate(pair, "--replace", "--cut-over", "-w", "json");
    assert.equal(await second.ended, 0, second.err());
    const events = second.events();
    assert.equal(events.find(({ event }) => event === "copied").changed, 3);
    assert.equal(events.at(-1).event, "done");
    assert.equal(events.at(-1).keys, await same(pair.a, pair.b));
  });
}

function differing() {
  return withPair("etcd", "portal", async (pair) => {
    await fill(pair.a, 100);
    const migration = migrate(pair);
    await migration.waitForOutput(/caught up with the source/);
    await pair.b.put("base/000001", "from another client");
    migration.cutOver();
    assert.equal(await migration.ended, 1);
    assert.match(migration.err(), /the two sides differ: .*different: "base\/000001"/);
  });
}

function run(file, ...args) {
  return new Promise((resolve, reject) => {
    execFile(file, args, { timeout: 60_000 }, (error, stdout, stderr) => {
      if (error) reject(new Error(`${args.join(" ")}: ${stderr}`));
      else resolve(stdout);
    });
  });
}

async function backBySnapshot() {
  const portal = await servers.portal();
  const client = new Client({ endpoints: [portal.endpoint] });
  const file = join(root, "back.db");
  const dataDir = join(root, "back");
  await fill(client, 500);
  const { auth } = client;
  await auth.userAdd("root", { password: "rp" });
  await auth.roleAdd("root");
  await auth.userGrantRole("root", "root");
  await auth.enable();
  const admin = new Client({
    endpoints: [portal.endpoint],
    auth: { name: "root", password: "rp" },
  });
  try {
    const flags = [`--endpoints=${portal.endpoint}`, "--user=root:rp"];
    await run(process.execPath, program, "snapshot", "save", file, ...flags);
    await run(process.execPath, program, "snapshot", "verify", file);
    await run(binary("etcdutl"), "snapshot", "restore", file, "--data-dir", dataDir);
    const etcd = await servers.etcd({ dataDir });
    const options = { auth: { name: "root", password: "rp" } };
    const there = new Client({ endpoints: [etcd.endpoint], ...options });
    try {
      await same(admin, there);
      const [ours, theirs] = await Promise.all([
        admin.maintenance.hashKv(),
        there.maintenance.hashKv(),
      ]);
      assert.deepEqual([theirs.hash, theirs.hashRevision], [ours.hash, ours.hashRevision]);
      assert.deepEqual((await there.auth.userList()).users, ["root"]);
    } finally {
      await there.close();
      await etcd.stop();
    }
  } finally {
    await Promise.all([client.close(), admin.close()]);
    await portal.stop();
  }
}

function mirror() {
  return withPair("portal", "etcd", async (pair) => {
    await fill(pair.a, 300);
    await pair.a.put("other", "1");
    const from = `--endpoints=${pair.source.endpoint}`;
    const to = pair.destination.endpoint;
    const plain = start(["make-mirror", to, "--prefix", "base/0000", from]);
    const moved = start(["make-mirror", to, "--prefix=base/", "--dest-prefix=copy/", from]);
    const bare = start(["make-mirror", to, "--prefix=base/", "--no-dest-prefix", from]);
    const eventually = async (key, wanted) => {
      for (let tries = 0; tries < 100; tries++) {
        if ((await pair.b.get(key))?.text === wanted) return;
        await sleep(100);
      }
      assert.equal((await pair.b.get(key))?.text, wanted, plain.err() + moved.err());
    };
    await eventually("copy/000299", "value 299 ".repeat(10));
    await eventually("000299", "value 299 ".repeat(10));
    await pair.a.put("base/000001", "new");
    await pair.a.delete("base/000002");
    await eventually("base/000001", "new");
    await eventually("copy/000001", "new");
    await eventually("000001", "new");
    await eventually("copy/000002", undefined);
    await pair.restart("destination");
    await pair.a.put("base/000003", "after a restart there");
    await eventually("copy/000003", "after a restart there");
    await pair.restart("source");
    await pair.a.put("base/000004", "after a restart here");
    await eventually("copy/000004", "after a restart here");
    assert.equal(await pair.b.get("other"), undefined);
    // This key is outside the prefix that `plain` mirrors.
    assert.equal(await pair.b.get("base/000299"), undefined);
    for (const { child } of [plain, moved, bare]) child.kill("SIGTERM");
    assert.deepEqual(await Promise.all([plain.ended, moved.ended, bare.ended]), [0, 0, 0]);
    assert.match(moved.out(), /^3\d\d\n$/);
  });
}
