// Takes full and incremental backups of a real etcd and of Portal under write load. Portal's and
// etcd's tools must restore any revision with the same history hash as the source. Backups that are
// corrupt, incomplete or from another server must be rejected.

import { strict as assert } from "node:assert";
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeAll, onTestFinished, test } from "vitest";
import { allKeys, Client, op } from "../../../dist/src/client/index.js";
import { portalScript } from "../../support/servers.mjs";
import { patienceMs, until } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { runProgram, startProgram, startServer, temporaryPaths } from "../fixtures.mjs";

/** Each case has a description, the kind of server to restore to, and the revision. */
const restores = [
  ["the first increment", "portal", ({ revisions }) => revisions[1]],
  ["the second increment", "etcd", ({ revisions }) => revisions[2]],
  ["a revision before the full backup", "etcd", ({ revisions }) => revisions[0] - 20],
  ["the third increment", "portal", ({ revisions }) => revisions[3]],
  ["the middle of an increment", "portal", ({ revisions }) => (revisions[1] + revisions[2]) >> 1],
  ["a revision with a lease that was later revoked", "etcd", ({ atShort }) => atShort],
];

/**
 * Defines the tests for a source of this kind, which depend on their order. With `isBrief`, they
 * restore once to each kind of server, and omit the damaged files.
 */
export function testBackupChain(kind, { isBrief = false } = {}) {
  const fresh = temporaryPaths("backup");
  /** The state of the tests. `hashes` maps the revision of each backup to the source's hash. */
  const chain = { kind, fresh, hashes: new Map() };
  beforeAll(async () => {
    const source = await startServer(kind);
    chain.client = new Client({ endpoints: [source.endpoint], timeoutMs: patienceMs });
    chain.endpoint = `--endpoints=${source.endpoint}`;
    chain.folder = fresh("backups");
    return async () => {
      await chain.client.close();
      await source.stop();
    };
  });
  testBackups(chain);
  testRestores(chain, isBrief ? restores.slice(-2) : restores);
  if (!isBrief) testCorruption(chain);
  testRejections(chain);
}

function testBackups(chain) {
  test("takes a full backup and increments under write load", async () => {
    const { client, endpoint, folder, hashes } = chain;
    chain.leases = [await client.lease(600), await client.lease(900)];
    const writes = startWrites(client, chain.leases);
    onTestFinished(writes.stop);
    for (let i = 0; i < 4; i++) {
      await writes.waitFor(200);
      const { stdout } = await ok("backup", folder, endpoint, "-w", "json");
      const made = JSON.parse(stdout);
      assert.equal(made.kind, i === 0 ? "full" : "increment");
      const { hash, hashRevision } = await client.maintenance.hashKv(made.revision);
      assert.equal(hashRevision, made.revision);
      hashes.set(made.revision, hash);
    }
    chain.revisions = [...hashes.keys()];
  });

  test("verify reports the revisions that can be restored", async () => {
    const { client, endpoint, folder, revisions } = chain;
    chain.shortLived = await client.lease(600);
    chain.atShort = (await client.put("l/short", "x", { lease: chain.shortLived })).revision;
    await chain.shortLived.revoke();
    await ok("backup", folder, endpoint);
    const { stdout } = await ok("backup", "verify", folder, "-w", "json");
    const [only] = JSON.parse(stdout).chains;
    assert.equal(only.full.revision, revisions[0]);
    assert.equal(only.increments.length, 4);
    assert.ok(only.restoresTo > revisions.at(-1));
  });
}

function testRestores(chain, cases) {
  test.each(cases)("restores %s to %s", async (_what, target, revisionOf) => {
    const { client, folder, fresh, hashes, leases, shortLived, atShort } = chain;
    const to = revisionOf(chain);
    const wanted = await stateAt(client, to);
    const dataDir = fresh("data");
    if (target === "portal") {
      await ok("restore", folder, "--to", String(to), "--data-dir", dataDir);
    } else {
      const snapshot = fresh("snapshot");
      await ok("restore", folder, "--to", String(to), "--snapshot", snapshot);
      await ok("snapshot", "verify", snapshot);
      const args = ["snapshot", "restore", snapshot, "--data-dir", dataDir];
      assert.equal((await runProgram(binary("etcdutl"), args)).status, 0);
    }
    const server = await startServer(target, { dataDir });
    const restored = new Client({ endpoints: [server.endpoint], timeoutMs: patienceMs });
    try {
      assert.deepEqual(await stateAt(restored, to), wanted);
      const { hash, hashRevision } = await restored.maintenance.hashKv();
      assert.equal(hashRevision, to);
      const known = hashes.get(to) ?? (await client.maintenance.hashKv(to)).hash;
      assert.equal(hash, known);
      const { ids } = await restored.leases.list();
      assert.ok(ids.includes(leases[0].id) && ids.includes(leases[1].id));
      assert.equal(ids.includes(shortLived.id), to === atShort);
      assert.equal((await restored.put("after", "1")).revision, to + 1);
    } finally {
      await restored.close();
      await server.stop();
    }
  });
}

/**
 * Checks that flipped bits and truncated or extended files are detected, and that corrupt data is
 * not restored.
 */
function testCorruption(chain) {
  test.each([
    [".inc", 3],
    [".inc", 60],
    [".inc", 0.5],
    [".inc", -10],
    [".inc", "cut"],
    [".inc", "longer"],
    [".db", 0.3],
    [".db", 0.7],
    [".db", "cut"],
  ])("rejects a corrupt %s file (damage: %s)", async (ending, where) => {
    const { folder, fresh, revisions } = chain;
    const copy = fresh("copy");
    cpSync(folder, copy, { recursive: true });
    const [path] = filesIn(copy, ending);
    let bytes = readFileSync(path);
    if (where === "cut") bytes = bytes.subarray(0, bytes.length - 100);
    else if (where === "longer") bytes = Buffer.concat([bytes, Buffer.from("x")]);
    else {
      const at =
        where < 0 ? bytes.length + where : where < 1 ? Math.floor(bytes.length * where) : where;
      bytes[at] ^= 0x10;
    }
    writeFileSync(path, bytes);
    const verified = await portal("backup", "verify", copy);
    assert.equal(verified.status, 1);
    assert.ok(verified.stderr.includes(path), verified.stderr);
    const dataDir = fresh("data");
    const restored = await portal(
      "restore",
      copy,
      "--to",
      String(revisions.at(-1)),
      "--data-dir",
      dataDir,
    );
    // Restoring checks only the pages that a full backup uses, so a flipped bit in a free page
    // may go unnoticed and is harmless.
    if (ending === ".inc") assert.equal(restored.status, 1, restored.stdout);
    if (restored.status !== 0)
      assert.deepEqual(readdirSync(copy).sort(), readdirSync(folder).sort());
  });
}

function testRejections(chain) {
  const { fresh } = chain;

  test("reports a missing increment, and the later ones as unusable", async () => {
    const copy = fresh("copy");
    cpSync(chain.folder, copy, { recursive: true });
    rmSync(filesIn(copy, ".inc")[0]);
    const { status, stdout } = await portal("backup", "verify", copy);
    assert.equal(status, 1);
    assert.match(stdout, /unusable: its predecessor, .* is missing/);
  });

  test("rejects an increment from a different server", async () => {
    const { client, folder, kind } = chain;
    const [[full], increments] = [filesIn(folder, ".db"), filesIn(folder, ".inc")];
    const other = await startServer(kind);
    const writer = new Client({ endpoints: [other.endpoint] });
    try {
      const to = `--endpoints=${other.endpoint}`;
      const behind = await portal("backup", "--since", full, fresh("a.inc"), to);
      assert.equal(behind.status, 1);
      assert.match(behind.stderr, /a different server or was restored/);
      const { revision } = (await client.kv.count(allKeys)).header;
      for (let i = 0; i < revision + 5; i += 100) {
        await Promise.all(Array.from({ length: 100 }, (_, j) => writer.put(`o/${i + j}`, "x")));
      }
      const ahead = await portal("backup", "--since", full, fresh("a.inc"), to);
      assert.equal(ahead.status, 1);
      assert.match(ahead.stderr, /does not match the backup full-/);
      const more = await portal("backup", "--since", increments.at(-1), fresh("a.inc"), to);
      assert.equal(more.status, 1);
    } finally {
      await writer.close();
      await other.stop();
    }
  });

  test("rejects an increment across a compaction, and starts a new chain in a backup directory", async () => {
    const { client, endpoint, folder } = chain;
    const increments = filesIn(folder, ".inc");
    for (let i = 0; i < 5; i++) await client.put("late", String(i));
    const { revision } = (await client.kv.count(allKeys)).header;
    await client.kv.compact(revision, { physical: true });
    const { status, stderr } = await portal(
      "backup",
      "--since",
      increments.at(-1),
      fresh("a.inc"),
      endpoint,
    );
    assert.equal(status, 1);
    assert.match(
      stderr,
      /has compacted revisions \d+ to \d+, which no backup contains\nHint: start a new chain with a full/,
    );
    const again = await ok("backup", folder, endpoint, "-w", "json");
    assert.match(again.stderr, /starting a new chain with a full backup/);
    assert.equal(JSON.parse(again.stdout).kind, "full");
    await client.put("late", "after");
    assert.equal(
      JSON.parse((await ok("backup", folder, endpoint, "-w", "json")).stdout).kind,
      "increment",
    );
    const { chains } = JSON.parse((await ok("backup", "verify", folder, "-w", "json")).stdout);
    assert.equal(chains.length, 2);
    const none = await portal(
      "restore",
      folder,
      "--to",
      String(revision - 3),
      "--data-dir",
      fresh("d"),
    );
    assert.match(none.stderr, /no backup has revision/);
  });

  test("--every takes backups until it is interrupted", async () => {
    const { client, endpoint } = chain;
    const watched = fresh("every");
    const args = ["backup", watched, "--every", "1s", endpoint];
    const { child, exited } = startProgram(portalScript, args);
    let writes = 0;
    await until("there are two increments", async () => {
      await client.put("every", String(writes++));
      await sleep(1_000);
      const { stdout } = await portal("backup", "verify", watched, "-w", "json");
      return stdout !== "" && JSON.parse(stdout).chains[0]?.increments.length >= 2;
    });
    child.kill("SIGTERM");
    assert.equal(await exited, 0);
    const { chains } = JSON.parse((await ok("backup", "verify", watched, "-w", "json")).stdout);
    assert.ok(chains[0].increments.length >= 2);
  });
}

function filesIn(folder, ending) {
  return readdirSync(folder)
    .filter((file) => file.endsWith(ending))
    .map((file) => join(folder, file));
}

function portal(...args) {
  return runProgram(portalScript, args);
}

async function ok(...args) {
  const result = await portal(...args);
  assert.equal(result.status, 0, `${args.join(" ")}: ${result.stderr}`);
  return result;
}

/** Returns all keys at a revision, with their values and metadata. */
async function stateAt(client, revision) {
  const { kvs } = await client.getAll(allKeys, { revision });
  return kvs.map((kv) => [
    Buffer.from(kv.key).toString("latin1"),
    Buffer.from(kv.value).toString("latin1"),
    kv.createRevision,
    kv.modRevision,
    kv.version,
    kv.lease,
  ]);
}

/** Starts a mix of puts, deletes and transactions. `waitFor` waits for that many more of them. */
function startWrites(client, leases) {
  let isStopped = false;
  let i = 0;
  const done = (async () => {
    while (!isStopped) {
      i += 1;
      const key = `k/${(i * 7919) % 400}`;
      if (i % 5 === 0) await client.delete(`k/${(i * 31) % 400}`);
      else if (i % 7 === 0) {
        const ops = Array.from({ length: 20 }, (_, j) => op.put(`t/${(i + j) % 90}`, `${i}.${j}`));
        await client
          .txn()
          .do(...ops, op.delete({ prefix: `k/${i % 10}` }))
          .commit();
      } else if (i % 11 === 0)
        await client.put(`l/${i % 40}`, `${i}`, { lease: leases[i % leases.length] });
      else await client.put(key, Buffer.alloc((i * 37) % 3_000, i % 256));
      await sleep(5);
    }
  })();
  return {
    waitFor(count) {
      const wanted = i + count;
      return Promise.race([done, until(`${count} more writes are done`, () => i >= wanted)]);
    },
    stop() {
      isStopped = true;
      return done;
    },
  };
}
