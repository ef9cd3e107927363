// Checks that etcd's WAL library reads Portal's WAL, and that Portal reads etcd's. Prints "N
// passed, N failed".

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemDisk as disk } from "../../dist/src/io/disk/disk.js";
import { openWal } from "../../dist/src/store/wal/testing/open-wal.js";
import { Wal } from "../../dist/src/store/wal/wal.js";
import { binary } from "./binaries.mjs";

const walcheck = binary("walcheck");
const root = mkdtempSync(join(tmpdir(), "portal-wal-"));
let passed = 0;
let failed = 0;

await check("etcd reads a WAL that Portal wrote", () => portalWrites("ours", 64_000_000));
await check("etcd reads a Portal WAL with many segments", () => portalWrites("segments", 60_000));
await check("etcd reads a WAL that Portal reopened and extended", portalReopens);
await check(
  "etcd reads a Portal WAL from a snapshot after old segments are released",
  portalReleases,
);
await check("Portal reads and extends etcd's WAL, and etcd reads the result", etcdWrites);

rmSync(root, { recursive: true });
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;

async function portalWrites(name, segmentBytes) {
  const folder = join(root, name);
  const ids = { nodeId: 0x8e9e05c52164694dn, clusterId: 0xcdf818194e3a8c32n };
  const wal = await Wal.create({ folder, segmentBytes, ...ids }, { disk });
  const log = [];
  for (let i = 0; i < 150; i++) await append(wal, log, 1 + (i % 7));
  await wal.close();
  same(readWithEtcd(folder), linesOf(log, "08cdd2918bd2b881cf8e0110b298eaf1948386fccd01"));
  return { folder, log, segmentBytes };
}

async function portalReopens() {
  const { folder, log, segmentBytes } = await portalWrites("reopened", 60_000);
  for (let i = 0; i < 3; i++) {
    const { wal, recovered } = await openWal({ folder, segmentBytes }, { disk });
    same(recovered.entries.map(lineOf), log.map(lineOf));
    await append(wal, log, 20);
    await wal.close();
    same(readWithEtcd(folder).slice(2), log.map(lineOf));
  }
}

async function portalReleases() {
  const { folder, log, segmentBytes } = await portalWrites("released", 60_000);
  const { wal } = await openWal({ folder, segmentBytes }, { disk });
  await wal.saveSnapshot({ index: 400, term: 2, confState: Buffer.from([8, 7]) });
  const before = wal.segmentCount;
  await wal.release(400);
  if (wal.segmentCount >= before) throw new Error("no segment was released");
  await append(wal, log, 5);
  await wal.close();
  same(readWithEtcd(folder, "400", "2").slice(2), log.slice(400).map(lineOf));
}

async function etcdWrites() {
  const folder = join(root, "theirs");
  const output = execFileSync(walcheck, ["write", folder, "500"], { encoding: "utf8" });
  const { wal, recovered } = await openWal({ folder }, { disk });
  const log = [...recovered.entries];
  same([...log.map(lineOf)], output.slice(0, -1).split("\n").slice(2));
  same([recovered.nodeId, recovered.clusterId, recovered.hardState.commit], [7n, 9n, 499]);
  await append(wal, log, 10, 4);
  await wal.close();
  same(readWithEtcd(folder).slice(2), log.map(lineOf));
}

async function append(wal, log, count, term = 2) {
  const batch = [];
  const commit = log.length;
  for (let i = 0; i < count; i++) {
    const index = log.length + 1;
    const length = index % 11 === 0 ? 0 : (index * 31) % 700;
    batch.push({ term, index, type: index === 1 ? 1 : 0, data: Buffer.alloc(length, index) });
    log.push(batch[i]);
  }
  await wal.append(batch, { term, vote: 0x8e9e05c52164694dn, commit }, true);
}

function readWithEtcd(folder, ...start) {
  const options = { encoding: "utf8", maxBuffer: 1 << 28 };
  return execFileSync(walcheck, ["read", folder, ...start], options)
    .slice(0, -1)
    .split("\n");
}

function linesOf(log, metadata) {
  const commit = log.length - 1 - ((150 - 1) % 7);
  const state = `state 2 ${0x8e9e05c52164694dn} ${commit}`;
  return [`metadata ${metadata}`, state, ...log.map(lineOf)];
}

function lineOf(entry) {
  const hex = Buffer.from(entry.data).toString("hex");
  return `entry ${entry.index} ${entry.term} ${entry.type} ${hex}`;
}

function same(found, expected) {
  if (found.length !== expected.length) {
    throw new Error(`expected ${expected.length} lines, found ${found.length}`);
  }
  const at = found.findIndex((line, i) => line !== expected[i]);
  if (at >= 0) throw new Error(`line ${at}: expected ${expected[at]}, found ${found[at]}`);
}

async function check(name, body) {
  try {
    await body();
    passed++;
    console.log(`ok   ${name}`);
  } catch (error) {
    failed++;
    console.log(`FAIL ${name}: ${error.message}`);
  }
}
