// Simulates the storage engine alone, deterministically from a seed, and compares it with a Map.
// Commits, reads, snapshots and compactions run on a disk that tears and shortens writes, loses
// renames, fails at any step and loses power.
//
// After a crash, the database must contain every acknowledged commit. A commit that failed must be
// either fully present or absent.

import assert from "node:assert/strict";
import { latin1Bytes } from "../src/base/bytes.ts";
import { Random } from "../src/base/random.ts";
import { StatusError } from "../src/base/status.ts";
import { MemoryDisk, systemError } from "../src/io/testing/memory-disk.ts";
import type { Clock } from "../src/io/time/clock.ts";
import { type BackendSnapshot, type ScanRange, WriteBatch } from "../src/store/storage/backend.ts";
import { allRuns, filesOf } from "../src/store/storage/lsm/format/version.ts";
import type { LsmBackend } from "../src/store/storage/lsm/lsm-backend.ts";
import { LsmDatabaseFiles } from "../src/store/storage/lsm/lsm-database-files.ts";
import { tinyTuning } from "../src/store/storage/testing/tiny-tuning.ts";

const tables = ["current", "history", "meta"] as const;
type Table = (typeof tables)[number];
type Rows = Record<Table, Map<string, string>>;
type Readable = Pick<BackendSnapshot, "get" | "scan">;

export const diskErrors = ["EIO", "ENOSPC", "EDQUOT", "EMFILE"];
const path = "/member/db";

/** Runs one seed. Rejects with the first violation. */
export async function runStorageSeed(seed: number): Promise<void> {
  const world = new StorageWorld(seed);
  const { random, disk } = world;
  await world.open();
  for (let life = 0; life < 4; life++) {
    await world.work(random.below(12));
    const fault = random.pick(["once", "permanent", "full", "torn"]);
    if (fault === "full") disk.capacityBytes = world.usedBytes() + random.below(3000);
    else if (fault === "torn") disk.writesUntilCrash = random.below(20);
    else world.failAt(random.below(60), random.pick(diskErrors), fault === "permanent");
    await world.work(random.between(1, 8));
    await world.restart(disk.crashed || random.chance(0.7));
  }
  await world.finish();
}

export class StorageWorld {
  readonly random: Random;
  readonly disk: MemoryDisk;
  #backend!: LsmBackend;
  #rows: Rows = { current: new Map(), history: new Map(), meta: new Map() };
  /**
   * The states that would result from each commit that has failed since the last acknowledged one.
   */
  #possible: Rows[] = [];
  #held: { readonly snapshot: BackendSnapshot; readonly rows: Rows } | undefined;
  #appended = 0;
  readonly #timers = new Set<() => void>();
  /** A clock whose timers all fire at the next step, regardless of their delay. */
  readonly #clock: Clock = {
    now: () => 0,
    wallNow: () => 0,
    setTimer: (_, callback) => {
      this.#timers.add(callback);
      return { cancel: () => this.#timers.delete(callback) };
    },
  };

  constructor(seed: number) {
    this.random = new Random(seed);
    this.disk = new MemoryDisk(seed);
    this.disk.reordersNames = seed % 2 === 1;
  }

  async open(): Promise<void> {
    const databases = new LsmDatabaseFiles(tinyTuning, { disk: this.disk, clock: this.#clock });
    this.#backend = await databases.open(path);
    await databases.removeOthers(path);
  }

  /**
   * Makes the disk fail after `step` more operations, either once or permanently. Returns a
   * function that reports whether the fault has occurred.
   */
  failAt(step: number, code: string, isPermanent: boolean): () => boolean {
    let left = step + 1;
    this.disk.fault = (_, file) =>
      --left === 0 || (isPermanent && left < 0) ? systemError(code, file) : undefined;
    return () => left <= 0;
  }

  usedBytes(): number {
    this.disk.capacityBytes = 2 ** 40;
    return 2 ** 40 - this.disk.availableBytes(2 ** 40);
  }

  async work(steps: number): Promise<void> {
    const { random, disk } = this;
    for (let step = 0; step < steps; step++) {
      for (const timer of [...this.#timers]) if (this.#timers.delete(timer)) timer();
      await this.#commit();
      if (random.chance(0.04)) this.#backend.defragment().catch(requireStatus);
      else if (random.chance(0.1)) this.#backend.reclaim?.();
      else if (random.chance(0.05)) this.#backend.deferReclaim?.();
      // Give background compactions a random number of turns, so that they sometimes fall behind.
      for (let turn = random.pick([0, 2, 12]); turn > 0; turn--) await new Promise(setImmediate);
      if (disk.crashed) return;
      this.#check(this.#backend, this.#rows);
      if (this.#held) this.#check(this.#held.snapshot, this.#held.rows);
      if (random.chance(0.2)) this.#hold(this.#held === undefined);
    }
  }

  /**
   * Kills the process, optionally with a power failure, and reopens the database on a healthy disk.
   */
  async restart(isPowerLost: boolean): Promise<void> {
    const { disk } = this;
    this.failAt(0, "EIO", true);
    this.#hold(false);
    await this.#backend.close();
    if (isPowerLost) disk.crash();
    disk.fault = () => undefined;
    disk.capacityBytes = Number.POSITIVE_INFINITY;
    disk.writesUntilCrash = Number.POSITIVE_INFINITY;
    await this.open();
    const found = JSON.stringify(tables.map((table) => scanned(this.#backend, table, {})));
    const isFound = (rows: Rows) =>
      JSON.stringify(tables.map((table) => sorted(rows[table]))) === found;
    const rows = [this.#rows, ...this.#possible.splice(0)].find(isFound);
    assert.ok(rows, "after a crash, the database is in a state that no commit produced");
    this.#rows = rows;
  }

  /**
   * Checks that the database accepts a commit on a healthy disk, and that defragmentation leaves no
   * unused files or bytes.
   */
  async finish(): Promise<void> {
    const backend = this.#backend;
    await this.#commit();
    assert.equal(this.#possible.length, 0, "a commit failed on a healthy disk");
    await backend.defragment();
    for (const table of tables)
      assert.deepEqual(scanned(backend, table, {}), sorted(this.#rows[table]));
    assert.equal(backend.size().inUseBytes, backend.size().totalBytes);
    await backend.close();
    const { folder, current } = backend.versions;
    assert.deepEqual(await this.disk.list(folder), [...filesOf(allRuns(current)).keys()].sort());
  }

  #hold(takesOne: boolean): void {
    this.#held?.snapshot.close();
    this.#held = takesOne ? { snapshot: this.#backend.snapshot(), rows: this.#rows } : undefined;
  }

  async #commit(): Promise<void> {
    const { random } = this;
    const { current, history, meta } = this.#rows;
    const rows = { current: new Map(current), history: new Map(history), meta: new Map(meta) };
    const batch = new WriteBatch();
    const deletes = random.pick([0, 0.2, 0.9]);
    for (let left = random.pick([1, 10, 60]); left > 0; left--) {
      const table = random.pick(tables);
      if (random.chance(deletes)) {
        const key = this.#anyKey(table);
        batch.delete(table, latin1Bytes(key));
        rows[table].delete(key);
        continue;
      }
      const key = table === "history" ? numbered(this.#appended++) : this.#anyKey(table);
      const value = random.bytes(random.chance(0.004) ? 5000 : random.below(24));
      batch.put(table, latin1Bytes(key), value);
      rows[table].set(key, value.toString("latin1"));
    }
    try {
      await this.#backend.commit(batch);
      this.#rows = rows;
      this.#possible = [];
    } catch (error) {
      requireStatus(error);
      this.#possible.push(rows);
    }
  }

  #check(source: Readable, rows: Rows): void {
    const { random } = this;
    const table = random.pick(tables);
    for (let left = 8; left > 0; left--) {
      const key = this.#anyKey(table);
      assert.equal(source.get(table, latin1Bytes(key))?.toString("latin1"), rows[table].get(key));
    }
    const [start, end] = [0, 1].map(() => (random.chance(0.7) ? this.#anyKey(table) : undefined));
    const [reverse, limit] = [random.chance(0.5), random.pick([1, 5, 1000])];
    const inside = sorted(rows[table]).filter(
      ([key]) => key >= (start ?? "") && (!end || key < end),
    );
    const bounds = {
      ...(start && { start: latin1Bytes(start) }),
      ...(end && { end: latin1Bytes(end) }),
    };
    const expected = (reverse ? inside.reverse() : inside).slice(0, limit);
    assert.deepEqual(scanned(source, table, { ...bounds, reverse, limit }), expected);
  }

  /**
   * Returns a random key. Keys can be short or long, can be prefixes of each other, and can contain
   * the bytes 0x00 and 0xff.
   */
  #anyKey(table: Table): string {
    const { random } = this;
    if (table === "history") return numbered(random.below(this.#appended + 2));
    const length = random.between(1, table === "meta" ? 2 : 4);
    const parts = ["\0", "a", "a/long/way/", "\xff", random.chance(0.05) ? "k".repeat(490) : "b"];
    return Array.from({ length }, () => random.pick(parts)).join("");
  }
}

function numbered(number: number): string {
  return String(number).padStart(6, "0");
}

function sorted(rows: Map<string, string>): [string, string][] {
  return [...rows].sort(([a], [b]) => (a < b ? -1 : 1));
}

function scanned(source: Readable, table: Table, range: ScanRange): [string, string][] {
  const rows: [string, string][] = [];
  source.scan(
    table,
    range,
    (key, value) => void rows.push([key.toString("latin1"), value.toString("latin1")]),
  );
  return rows;
}

/**
 * Rethrows the error unless it is an expected failure, which is a StatusError that was not caused
 * by a TypeError.
 */
function requireStatus(error: unknown): void {
  if (!(error instanceof StatusError) || error.cause instanceof TypeError) throw error;
}
