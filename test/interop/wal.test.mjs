// Checks that etcd's WAL library reads Portal's WAL, and that Portal reads etcd's.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { systemDisk as disk } from "../../src/io/disk/disk.ts";
import { openWal } from "../../src/store/wal/testing/open-wal.ts";
import { Wal } from "../../src/store/wal/wal.ts";
import { binary } from "./binaries.mjs";

let root;

beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), "portal-wal-"));
});
afterAll(() => rmSync(root, { recursive: true }));

test("etcd reads a WAL that Portal wrote", () => portalWrites("ours", 64_000_000));

test("etcd reads a Portal WAL with many segments", () => portalWrites("segments", 60_000));

test("etcd reads a WAL that Portal reopened and extended", async () => {
  const { folder, log, segmentBytes } = await portalWrites("reopened", 60_000);
  for (let i = 0; i < 3; i++) {
    const { wal, recovered } = await openWal({ folder, segmentBytes }, { disk });
    expect(recovered.entries.map(lineOf)).toEqual(log.map(lineOf));
    await append(wal, log, 20);
    await wal.close();
    expect(readWithEtcd(folder).slice(2)).toEqual(log.map(lineOf));
  }
});

test("etcd reads a Portal WAL from a snapshot after old segments are released", async () => {
  const { folder, log, segmentBytes } = await portalWrites("released", 60_000);
  const { wal } = await openWal({ folder, segmentBytes }, { disk });
  await wal.saveSnapshot({ index: 400, term: 2, confState: Buffer.from([8, 7]) });
  const before = wal.segmentCount;
  await wal.release(400);
  expect(wal.segmentCount).toBeLessThan(before);
  await append(wal, log, 5);
  await wal.close();
  expect(readWithEtcd(folder, "400", "2").slice(2)).toEqual(log.slice(400).map(lineOf));
});

test("Portal reads and extends etcd's WAL, and etcd reads the result", async () => {
  const folder = join(root, "theirs");
  const output = execFileSync(binary("walcheck"), ["write", folder, "500"], { encoding: "utf8" });
  const { wal, recovered } = await openWal({ folder }, { disk });
  const log = [...recovered.entries];
  expect(log.map(lineOf)).toEqual(output.slice(0, -1).split("\n").slice(2));
  expect([recovered.nodeId, recovered.clusterId, recovered.hardState.commit]).toEqual([
    7n,
    9n,
    499,
  ]);
  await append(wal, log, 10, 4);
  await wal.close();
  expect(readWithEtcd(folder).slice(2)).toEqual(log.map(lineOf));
});

/** Writes a new WAL, and checks that etcd reads the same entries and state from it. */
async function portalWrites(name, segmentBytes) {
  const folder = join(root, name);
  const ids = { nodeId: 0x8e9e05c52164694dn, clusterId: 0xcdf818194e3a8c32n };
  const wal = await Wal.create({ folder, segmentBytes, ...ids }, { disk });
  const log = [];
  for (let i = 0; i < 150; i++) await append(wal, log, 1 + (i % 7));
  await wal.close();
  expect(readWithEtcd(folder)).toEqual(
    linesOf(log, "08cdd2918bd2b881cf8e0110b298eaf1948386fccd01"),
  );
  return { folder, log, segmentBytes };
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
  return execFileSync(binary("walcheck"), ["read", folder, ...start], options)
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
