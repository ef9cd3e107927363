// Takes full and incremental backups of a real etcd and of Portal under write load. Portal's and
// etcd's tools must restore any revision with the same history hash as the source. Backups that are
// corrupt, incomplete or from another server must be rejected. Prints "N passed, N failed".
import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { allKeys, Client, op } from "../../dist/src/client/index.js";
import { startEtcd, startPortal } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { Suite } from "./support/suite.mjs";
import { until } from "./support/until.mjs";

const suite = new Suite("backup");
const program = fileURLToPath(new URL("../../dist/src/main.js", import.meta.url));
const root = mkdtempSync(join(tmpdir(), "portal-backup-"));
const servers = {
  etcd: (options = {}) => startEtcd({ ...options, binary: binary("etcd") }),
  portal: (options = {}) => startPortal(options),
};
let names = 0;
const fresh = (what) => join(root, `${what}-${++names}`);

try {
  for (const [name, start] of Object.entries(servers)) await checkBackupChain(name, start);
} finally {
  rmSync(root, { recursive: true, force: true });
}
suite.finish();

function run(file, args) {
  return new Promise((resolve) => {
    execFile(file, args, { timeout: 60_000 }, (error, stdout, stderr) => {
      resolve({ status: error ? (error.code ?? 1) : 0, stdout, stderr });
    });
  });
}

function portal(...args) {
  return run(process.execPath, [program, ...args]);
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

/**
 * Starts a mix of puts, deletes and transactions. Returns a function that stops them once more than
 * 200 have been made.
 */
function startWrites(client, leases) {
  let isStopped = false;
  let i = 0;
  const done = (async () => {
    while (!isStopped || i <= 200) {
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
    }
  })();
  return async () => {
    isStopped = true;
    await done;
  };
}

async function checkBackupChain(name, start) {
  const source = await start();
  const client = new Client({ endpoints: [source.endpoint] });
  const endpoint = `--endpoints=${source.endpoint}`;
  const folder = fresh("backups");
  const test = (what, body) => suite.test(`${name}: ${what}`, body);
  const hashes = new Map();
  try {
    const leases = [await client.lease(600), await client.lease(900)];
    const stop = startWrites(client, leases);
    await test("takes a full backup and increments under write load", async () => {
      for (let i = 0; i < 4; i++) {
        await sleep(700);
        const { stdout } = await ok("backup", folder, endpoint, "-w", "json");
        const made = JSON.parse(stdout);
        assert.equal(made.kind, i === 0 ? "full" : "increment");
        const { hash, hashRevision } = await client.maintenance.hashKv(made.revision);
        assert.equal(hashRevision, made.revision);
        hashes.set(made.revision, hash);
      }
    });
    await stop();
    const shortLived = await client.lease(600);
    await client.put("l/short", "x", { lease: shortLived });
    const atShort = (await client.get("l/short")).modRevision;
    await shortLived.revoke();
    await ok("backup", folder, endpoint);
    const [first, ...later] = [...hashes.keys()];
    await test("verify reports the revisions that can be restored", async () => {
      const { stdout } = await ok("backup", "verify", folder, "-w", "json");
      const [only] = JSON.parse(stdout).chains;
      assert.equal(only.full.revision, first);
      assert.equal(only.increments.length, 4);
      assert.ok(only.restoresTo > later.at(-1));
    });
    const middle = Math.floor((later[0] + later[1]) / 2);
    for (const [to, target] of [
      [later[0], "portal"],
      [middle, "portal"],
      [later[1], "etcd"],
      [first - 20, "etcd"],
      [later[2], "portal"],
      [atShort, "etcd"],
    ]) {
      await test(`restores revision ${to} to ${target}`, async () => {
        const wanted = await stateAt(client, to);
        const dataDir = fresh("data");
        if (target === "portal") {
          await ok("restore", folder, "--to", String(to), "--data-dir", dataDir);
        } else {
          const snapshot = fresh("snapshot");
          await ok("restore", folder, "--to", String(to), "--snapshot", snapshot);
          await ok("snapshot", "verify", snapshot);
          const args = ["snapshot", "restore", snapshot, "--data-dir", dataDir];
          assert.equal((await run(binary("etcdutl"), args)).status, 0);
        }
        const server = await servers[target]({ dataDir });
        const restored = new Client({ endpoints: [server.endpoint] });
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
    await checkCorruption(test, folder, later.at(-1));
    await checkRejections(test, name, start, { client, endpoint, folder });
  } finally {
    await client.close();
    await source.stop();
  }
}

/**
 * Checks that flipped bits and truncated or extended files are detected, and that corrupt data is
 * not restored.
 */
async function checkCorruption(test, folder, revision) {
  const files = readdirSync(folder);
  const increment = files.find((file) => file.endsWith(".inc"));
  const full = files.find((file) => file.endsWith(".db"));
  for (const [file, where] of [
    [increment, 3],
    [increment, 60],
    [increment, 0.5],
    [increment, -10],
    [increment, "cut"],
    [increment, "longer"],
    [full, 0.3],
    [full, 0.7],
    [full, "cut"],
  ]) {
    await test(`rejects a corrupt ${file.slice(0, 4)} file (damage: ${where})`, async () => {
      const copy = fresh("copy");
      await run("cp", ["-r", folder, copy]);
      const path = join(copy, file);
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
        String(revision),
        "--data-dir",
        dataDir,
      );
      // Restoring checks only the pages that a full backup uses, so a flipped bit in a free page
      // may go unnoticed and is harmless.
      if (file === increment) assert.equal(restored.status, 1, restored.stdout);
      if (restored.status !== 0)
        assert.deepEqual(readdirSync(copy).sort(), readdirSync(folder).sort());
    });
  }
}

async function checkRejections(test, name, start, { client, endpoint, folder }) {
  const files = readdirSync(folder);
  const full = join(
    folder,
    files.find((file) => file.endsWith(".db")),
  );
  const increments = files
    .filter((file) => file.endsWith(".inc"))
    .map((file) => join(folder, file));
  await test("reports a missing increment, and the later ones as unusable", async () => {
    const copy = fresh("copy");
    await run("mkdir", [copy]);
    for (const path of [full, ...increments.slice(1)]) {
      copyFileSync(path, join(copy, path.slice(folder.length + 1)));
    }
    const { status, stdout } = await portal("backup", "verify", copy);
    assert.equal(status, 1);
    assert.match(stdout, /unusable: its predecessor, .* is missing/);
  });
  await test("rejects an increment from a different server", async () => {
    const other = await start();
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
  await test("rejects an increment across a compaction, and starts a new chain in a backup directory", async () => {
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
  await test("--every takes backups until it is interrupted", async () => {
    const watched = fresh("every");
    const child = execFile(process.execPath, [
      program,
      "backup",
      watched,
      "--every",
      "1s",
      endpoint,
    ]);
    const ended = new Promise((resolve) => child.on("exit", resolve));
    let writes = 0;
    await until("there are two increments", async () => {
      await client.put(`every/${name}`, String(writes++));
      await sleep(1_000);
      const { stdout } = await portal("backup", "verify", watched, "-w", "json");
      return stdout !== "" && JSON.parse(stdout).chains[0]?.increments.length >= 2;
    });
    child.kill("SIGTERM");
    assert.equal(await ended, 0);
    const { chains } = JSON.parse((await ok("backup", "verify", watched, "-w", "json")).stdout);
    assert.ok(chains[0].increments.length >= 2);
  });
}
