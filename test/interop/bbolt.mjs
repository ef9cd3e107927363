// Checks Portal's bbolt reader and writer against the Go bbolt library. Each reads the files that
// the other wrote, and the library also modifies Portal's files as etcd would. Prints "N passed, N
// failed".
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Random } from "../../dist/src/base/random.js";
import { systemDisk as disk } from "../../dist/src/io/disk/disk.js";
import { BboltFile } from "../../dist/src/store/storage/bbolt/bbolt-file.js";
import { BboltWriter } from "../../dist/src/store/storage/bbolt/bbolt-writer.js";
import { createChecks } from "../support/checks.mjs";
import { ctl, putLoad, putUsers } from "../support/etcd/snapshot-load.mjs";
import { connect } from "../support/etcd-client.mjs";
import { startEtcd } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";

const bboltcheck = binary("bboltcheck");
const etcdctl = binary("etcdctl");
const etcdutl = binary("etcdutl");
const root = mkdtempSync(join(tmpdir(), "portal-bbolt-"));
const checks = createChecks("bbolt");
const filesEach = 40;

/** Builds the line that `bboltcheck dump` prints for a bucket: its name, record count and hash. */
class RecordHash {
  #hash = createHash("sha256");
  #records = 0;

  add(...parts) {
    this.#records += 1;
    for (const part of parts) {
      const length = Buffer.alloc(4);
      length.writeUInt32LE(part.length);
      this.#hash.update(length).update(part);
    }
  }

  line(name) {
    return `bucket ${name.toString("hex")} ${this.#records} ${this.#hash.digest("hex")}`;
  }
}

try {
  for (let seed = 1; seed <= filesEach; seed++) await checkPortalFile(seed);
  for (let seed = 1; seed <= filesEach; seed++) await checkBboltFile(seed);
  await checks.check("bbolt reads a large file that Portal wrote", writeLarge);
  await checkEtcdSnapshot();
} finally {
  rmSync(root, { recursive: true, force: true });
}
checks.finish();

/**
 * Writes a random file with Portal. bbolt reads it and modifies it in place, and then Portal reads
 * the result.
 */
async function checkPortalFile(seed) {
  const path = join(root, `ours-${seed}.db`);
  let written;
  await checks.check(`bbolt reads a file that Portal wrote, seed ${seed}`, async () => {
    written = await writeRandom(path, new Random(seed));
    same(run(bboltcheck, "dump", path), written);
    same(await dump(path), written);
  });
  await checks.check(`Portal reads its file after bbolt modified it, seed ${seed}`, async () => {
    const changed = run(bboltcheck, "churn", `${seed}`, path);
    same(await dump(path), changed);
    rmSync(path);
  });
}

async function checkBboltFile(seed) {
  await checks.check(`Portal reads a file that bbolt wrote, seed ${seed}`, async () => {
    const path = join(root, `theirs-${seed}.db`);
    const written = run(bboltcheck, "write", `${seed}`, path);
    same(await dump(path), written);
    rmSync(path);
  });
}

async function writeLarge() {
  const path = join(root, "large.db");
  const writer = await BboltWriter.create({ disk, path });
  const bucket = writer.bucket("key");
  const key = Buffer.alloc(17, 0x5f);
  for (let i = 0; i < 400_000; i++) {
    key.writeUInt32BE(i, 4);
    if (!bucket.add(key, Buffer.alloc(i % 300, i))) await writer.drained();
  }
  await writer.finish();
  same(run(bboltcheck, "dump", path), await dump(path));
  rmSync(path);
}

/**
 * Checks that Portal reads a real etcd snapshot, and that etcd accepts a copy that Portal rewrote.
 */
async function checkEtcdSnapshot() {
  const etcd = await startEtcd({ binary: binary("etcd") });
  const client = connect(etcd.endpoint);
  const saved = join(root, "saved.db");
  const copy = join(root, "copy.db");
  try {
    await putLoad(client, { keys: 20_000 });
    putUsers(etcdctl, etcd.endpoint);
    ctl(etcdctl, etcd.endpoint, "snapshot", "save", saved);
    await checks.check("Portal reads etcd's snapshot", async () => {
      same(await dump(saved), run(bboltcheck, "dump", saved));
    });
    await checks.check(
      "etcdutl reports the same hash and revision for etcd's snapshot and Portal's copy",
      async () => {
        await copyFile(saved, copy);
        same(await dump(copy), run(bboltcheck, "dump", copy));
        const [ours, theirs] = [copy, saved].map((path) => statusOf(path));
        if (ours.hash !== theirs.hash || ours.revision !== theirs.revision) {
          throw new Error(`${JSON.stringify(ours)} instead of ${JSON.stringify(theirs)}`);
        }
        equal(run(etcdutl, "hashkv", copy), run(etcdutl, "hashkv", saved));
      },
    );
    await checks.check("etcd starts from Portal's copy with the same data", () =>
      startOnCopy(copy, ctl(etcdctl, etcd.endpoint, "endpoint", "hashkv", "-w", "fields")),
    );
  } finally {
    client.close();
    await etcd.stop();
  }
}

async function startOnCopy(copy, wanted) {
  const dataDir = join(root, "restored");
  run(etcdutl, "snapshot", "restore", copy, "--skip-hash-check", "--data-dir", dataDir);
  mkdirSync(dataDir, { recursive: true });
  const etcd = await startEtcd({ binary: binary("etcd"), dataDir });
  try {
    const hashOf = (text) => /"Hash" : (\d+)/.exec(text)?.[1];
    const found = ctl(etcdctl, etcd.endpoint, "endpoint", "hashkv", "-w", "fields");
    equal(hashOf(found), hashOf(wanted));
    const users = ctl(etcdctl, etcd.endpoint, "user", "list");
    equal(users, "alice\nroot\n");
    // These writes make etcd modify the B+ tree that Portal built.
    const client = connect(etcd.endpoint);
    await putLoad(client, { keys: 2_000, firstLease: 601n });
    client.close();
  } finally {
    await etcd.terminate();
  }
  run(bboltcheck, "dump", join(dataDir, "member/snap/db"));
}

function statusOf(path) {
  return JSON.parse(run(etcdutl, "snapshot", "status", path, "-w", "json"));
}

/** Copies a database file record by record, with Portal's reader and writer. */
async function copyFile(from, to) {
  const file = await BboltFile.open({ disk, path: from });
  const writer = await BboltWriter.create({ disk, path: to });
  for (const name of file.bucketNames()) {
    const bucket = writer.bucket(name);
    for await (const batch of file.scan(name)) {
      for (let i = 0; i < batch.count; i++) {
        if (!bucket.add(batch.key(i), batch.value(i))) await writer.drained();
      }
    }
  }
  await writer.finish();
  await file.close();
}

/** Writes a random file, and returns the expected output of `bboltcheck dump`. */
async function writeRandom(path, random) {
  const writer = await BboltWriter.create({ disk, path, chunkBytes: 16_384 });
  const lines = new Map();
  for (let left = random.below(10); left > 0; left--) {
    const name = `bucket ${left}`;
    const records = randomRecords(random);
    const bucket = writer.bucket(name);
    const hash = new RecordHash();
    for (const [key, value] of records) {
      hash.add(key, value);
      if (!bucket.add(key, value)) await writer.drained();
    }
    lines.set(name, hash.line(Buffer.from(name)));
  }
  const { sizeBytes } = await writer.finish();
  const sorted = [...lines].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, line]) => line);
  return `${[`file ${path} ${sizeBytes}`, ...sorted].join("\n")}\n`;
}

function randomRecords(random) {
  const records = new Map();
  const count = random.pick([0, 1, 3, 60, 800, 4_000]);
  for (let i = 0; i < count; i++) {
    const isLong = random.below(60) === 0;
    const key = random.bytes(1 + random.below(isLong ? 7_000 : 18));
    const value = random.bytes(random.pick([0, 10, 50, 200, isLong ? 30_000 : 400]));
    records.set(key.toString("latin1"), [key, value]);
  }
  return [...records.values()].sort(([a], [b]) => Buffer.compare(a, b));
}

/** Reads a file with Portal, and returns the lines that `bboltcheck dump` would print. */
async function dump(path) {
  const file = await BboltFile.open({ disk, path });
  await file.check();
  const lines = [`file ${path} ${file.sizeBytes}`];
  for (const name of file.bucketNames()) {
    const hash = new RecordHash();
    for await (const batch of file.scan(name)) {
      for (let i = 0; i < batch.count; i++) hash.add(batch.key(i), batch.value(i));
    }
    lines.push(hash.line(name));
  }
  await file.close();
  return `${lines.join("\n")}\n`;
}

function run(program, ...args) {
  const options = { encoding: "utf8", maxBuffer: 1 << 26, stdio: ["ignore", "pipe", "pipe"] };
  return execFileSync(program, args, options);
}

/** Compares two dumps line by line, so that a failure reports only the first difference. */
function same(found, wanted) {
  const [ours, theirs] = [found, wanted].map((text) => text.split("\n"));
  const at = theirs.findIndex((line, i) => line !== ours[i]);
  if (at >= 0) throw new Error(`line ${at}: ${ours[at]}, expected ${theirs[at]}`);
  equal(ours.length, theirs.length);
}

function equal(found, wanted) {
  if (found !== wanted) throw new Error(`${found}, expected ${wanted}`);
}
