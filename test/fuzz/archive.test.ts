// Restores archives whose manifests, SSTables or rows are damaged but have valid checksums. Each
// must be rejected with a clear error, or yield a database on which a store works.

import { expect, test } from "vitest";
import { runSteps } from "../../src/base/async/steps.ts";
import { readUint32, writeUint32 } from "../../src/base/bytes.ts";
import { Random } from "../../src/base/random.ts";
import { Status, StatusError } from "../../src/base/status.ts";
import { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import { AuthStore } from "../../src/store/auth/auth-store.ts";
import { Lessor } from "../../src/store/lease/lessor.ts";
import { AlarmSet } from "../../src/store/member/apply/alarm-set.ts";
import { MetaKey } from "../../src/store/member/apply/state-machine.ts";
import { confStateOf } from "../../src/store/member/membership/conf-state.ts";
import { Membership } from "../../src/store/member/membership/membership.ts";
import { restoreArchive } from "../../src/store/member/snapshot/restore-archive.ts";
import { Store } from "../../src/store/mvcc/store.ts";
import {
  type Backend,
  type TableName,
  tableNames,
  WriteBatch,
} from "../../src/store/storage/backend.ts";
import { sealBlock, seedOf } from "../../src/store/storage/lsm/format/block.ts";
import { decodeManifest } from "../../src/store/storage/lsm/format/manifest.ts";
import { allRuns, filesOf } from "../../src/store/storage/lsm/format/version.ts";
import { LsmDatabaseFiles } from "../../src/store/storage/lsm/lsm-database-files.ts";
import { tinyTuning } from "../../src/store/storage/testing/tiny-tuning.ts";
import { byLength, scaled } from "../support/length.ts";
import { damageBytes, damageJson, forSeeds, overwrite } from "./damage.ts";
import { fuzzTimeoutMs } from "./runs.ts";

const manifestStart = "Portal archive\n".length + 4;
const everything = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const readClocks = () => ({ memberId: 1n, nowMs: 0, wallMs: 0, uptimeMs: 0 });
const leases = [7n, -1n];

async function newDatabase() {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/data/member");
  return {
    disk,
    backend: await new LsmDatabaseFiles(tinyTuning, { disk }).open("/data/member/db"),
  };
}

function openStore(backend: Backend) {
  const store = Store.open(
    { stepKeys: 4, packAfterBytes: 256, compactionBatchLimit: 4 },
    { backend },
  );
  const lessor = new Lessor({ minTtlSeconds: 1 }, { rows: store, backend, readClocks });
  store.onLeaseChange = (key, from, to) => {
    if (from !== 0n) lessor.detach(from, key);
    if (to !== 0n) lessor.attach(to, key);
  };
  AuthStore.open({ rows: store, tables: backend });
  return { store, lessor };
}

function writeSome(random: Random, store: Store, leaseIds: readonly bigint[]): void {
  const txn = store.begin();
  const prefix = random.pick(["k", "k", "k", "z\0", "l".repeat(949), "m".repeat(2000)]);
  if (random.chance(0.15)) {
    runSteps(
      txn.deleteInSteps(Buffer.from(`${prefix}${random.below(9)}`), Buffer.from(`${prefix}:`)),
    );
  } else {
    for (const number of new Set([random.below(30), random.below(30)])) {
      const value = random.bytes(random.chance(0.03) ? 5000 : random.below(20));
      txn.put(Buffer.from(`${prefix}${number}`), value, random.pick([0n, ...leaseIds]), false);
    }
  }
  txn.end();
}

async function runCompaction(store: Store, maxSteps = Number.POSITIVE_INFINITY): Promise<void> {
  for (let step = 0; step < maxSteps && store.compactionStep(); step++) {
    await new Promise(setImmediate);
    const failure = store.takeCompactionFailure();
    if (failure) throw failure;
  }
}

async function archiveOf(disk: MemoryDisk, backend: Backend): Promise<Buffer> {
  const snapshot = backend.snapshot();
  await snapshot.writeArchive?.("/archive");
  snapshot.close();
  await backend.close();
  return disk.bytesOf("/archive");
}

/** Writes a random history. Its last compaction may be unfinished. */
async function buildSample(random: Random) {
  const { disk, backend } = await newDatabase();
  const { store, lessor } = openStore(backend);
  for (const id of leases) lessor.grant(id, 600, 0);
  const [membership, alarms] = [new Membership(undefined), new AlarmSet(undefined)];
  alarms.activate(2n, 1);
  store.setMeta(MetaKey.members, membership.encode());
  store.setMeta(MetaKey.alarms, alarms.encode());
  for (let round = 1; round <= 4; round++) {
    for (let i = 0; i < 15; i++) writeSome(random, store, leases);
    if (round % 2 === 0) store.compact(store.currentRevision - random.below(20));
    await store.flush(round);
    await runCompaction(store, round === 4 ? random.pick([0, 8, 25, 1e6]) : undefined);
  }
  const rows: { table: TableName; key: Buffer; value: Buffer }[] = [];
  for (const table of tableNames) {
    backend.scan(table, {}, (key, value) => {
      rows.push({ table, key: Buffer.from(key), value: Buffer.from(value) });
      return undefined;
    });
  }
  return { rows, archive: await archiveOf(disk, backend) };
}

const sampleSeeds = byLength({ short: [1, 2], full: [1, 2, 3, 4, 5, 6] });
const samples = await Promise.all(sampleSeeds.map((seed) => buildSample(new Random(seed))));

/** Reads everything at several revisions, then writes, compacts and defragments. */
async function exercise(random: Random, backend: Backend): Promise<void> {
  const { store, lessor } = openStore(backend);
  const readAll = () => {
    const first = Math.max(1, store.compactRevision);
    for (const revision of [first, first + 3, store.currentRevision]) {
      const result = store.range({ ...everything, revision });
      for (const key of ["k3", "k17"]) store.range({ key: Buffer.from(key), revision });
      expect("kvs" in result || revision > store.currentRevision).toBe(true);
    }
    const past = store.eventsSince(first, 1e9);
    for (const event of "events" in past ? past.events : []) void event.prevKv;
    store.hashKv(0);
  };
  await runCompaction(store);
  readAll();
  const known = leases.filter((id) => lessor.has(id));
  for (let i = 0; i < 5; i++) writeSome(random, store, known);
  for (const id of known) lessor.revoke(id);
  store.compact(store.currentRevision);
  await store.flush(store.consistentIndex + 1);
  await runCompaction(store);
  await backend.defragment();
  readAll();
}

/** Resolves to the error with which the archive was rejected, or to undefined if it works. */
async function tryRestore(random: Random, archive: Buffer, bumpRevision = 0) {
  const { disk, backend } = await newDatabase();
  await (await disk.open("/archive", "create-exclusive")).close();
  disk.replace("/archive", archive);
  const point = { index: 1, term: 1, confState: confStateOf([]) };
  let rejection: StatusError | undefined;
  try {
    await restoreArchive(
      backend,
      { disk, path: "/archive" },
      { members: [], point, bumpRevision },
    ).then(() => exercise(random, backend));
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    expect([Status.DATA_LOSS, Status.OUT_OF_RANGE], error.message).toContain(error.code);
    expect(error.message).toMatch(/^[ -~]{1,600}$/);
    rejection = error;
  }
  await backend.close();
  expect(["db", "tables"]).toEqual(expect.arrayContaining(await disk.list("/data/member")));
  expect(await disk.exists("/outside")).toBe(false);
  return rejection;
}

function manifestOf(archive: Buffer): Buffer {
  return archive.subarray(manifestStart, manifestStart + readUint32(archive, manifestStart - 4));
}

function fuzz(title: string, runs: number, damage: (random: Random) => Buffer | Promise<Buffer>) {
  const attempt = async (random: Random) => void (await tryRestore(random, await damage(random)));
  test(title, () => forSeeds(scaled(runs), attempt), fuzzTimeoutMs);
}

test(
  "accepts every intact archive, also during a compaction and after a bump",
  () =>
    forSeeds(scaled(5), async (random) => {
      const { archive } = await buildSample(random);
      expect(await tryRestore(random, archive, random.pick([0, 1000]))).toBeUndefined();
    }),
  fuzzTimeoutMs,
);

fuzz("a damaged manifest", 50, (random) => {
  const { archive } = random.pick(samples);
  const manifest = manifestOf(archive);
  const line = manifest.toString("latin1", 0, manifest.indexOf("\n") + 1);
  const { id, tables } = JSON.parse(
    manifest.toString("latin1", line.length + 4, manifest.length - 4),
  );
  const text = JSON.stringify({ id, tables: damageJson(random, tables) });
  const damaged = Buffer.from(`${line}----${text}----`);
  sealBlock(damaged, line.length, damaged.length, seedOf(line), 0);
  const head = Buffer.from(archive.subarray(0, manifestStart));
  writeUint32(head, manifestStart - 4, damaged.length);
  return Buffer.concat([head, damaged, archive.subarray(manifestStart + manifest.length)]);
});

fuzz("a damaged block of an SSTable", 80, (random) => {
  const archive = Buffer.from(random.pick(samples).archive);
  const manifest = manifestOf(archive);
  const blocks: { name: string; offset: number; bytes: Buffer }[] = [];
  let at = manifestStart + manifest.length;
  for (const [name, size] of filesOf(allRuns(decodeManifest(manifest, "sample").version))) {
    for (const start = at; at < start + size; at += readUint32(archive, at))
      blocks.push({
        name,
        offset: at - start,
        bytes: archive.subarray(at, at + readUint32(archive, at)),
      });
  }
  const { name, offset, bytes } = random.pick(blocks);
  overwrite(random, bytes.subarray(4, -4));
  sealBlock(bytes, 0, bytes.length, seedOf(name), offset);
  return archive;
});

fuzz("a damaged, misplaced or missing row", 100, async (random) => {
  const { rows } = random.pick(samples);
  const { table } = random.pick(
    random.pick([rows, [...new Map(rows.map((row) => [row.table, row])).values()]]),
  );
  const candidates = rows.filter((row) => row.table === table);
  const victim = random.pick(candidates);
  const batch = new WriteBatch();
  for (const row of rows) if (row !== victim) batch.put(row.table, row.key, row.value);
  const kind = random.pick(["value", "value", "value", "value", "key", "swap", "drop"]);
  const key = kind === "key" ? overwrite(random, Buffer.from(victim.key)) : victim.key;
  const value = kind === "swap" ? random.pick(candidates).value : victim.value;
  if (kind !== "drop") batch.put(table, key, kind === "value" ? damageBytes(random, value) : value);
  const { disk, backend } = await newDatabase();
  await backend.commit(batch);
  return archiveOf(disk, backend);
});

test.each(["current", "versions"] as const)(
  "the restore itself rejects a row of `%s` whose version is missing from the history",
  async (table) => {
    const batch = new WriteBatch();
    for (const row of samples[0]?.rows ?? [])
      if ([table, "meta"].includes(row.table)) batch.put(row.table, row.key, row.value);
    const { disk, backend } = await newDatabase();
    await backend.commit(batch);
    const rejection = await tryRestore(new Random(1), await archiveOf(disk, backend));
    expect(rejection?.message).toMatch(/archive's keys are damaged.*missing from the history/);
  },
);
