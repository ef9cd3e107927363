import { describe, expect, test } from "vitest";
import { Random } from "../../base/random.ts";
import { KeyValue } from "../../client/kv/key-value.ts";
import type { WatchBatch, WatchEvent } from "../../client/watch/watch-event.ts";
import { MemoryDisk } from "../../io/testing/memory-disk.ts";
import { BackupError } from "./backup-errors.ts";
import { type Backups, chainFor, chainsOf, endRevision, restorePoints } from "./chain.ts";
import type { FullBackup } from "./full-backup.ts";
import { decodeRowKey, encodeRowKey } from "./increment-format.ts";
import { type IncrementInfo, readIncrement } from "./increment-reader.ts";
import { IncrementWriter, MissingHistoryError } from "./increment-writer.ts";

function event(revision: number, key: string, value?: string): WatchEvent {
  const kv = new KeyValue({
    key: Buffer.from(key),
    value: Buffer.from(value ?? ""),
    createRevision: value === undefined ? 0 : revision,
    modRevision: revision,
    version: value === undefined ? 0 : 1,
    lease: 0n,
  });
  return { type: value === undefined ? "delete" : "put", kv, previous: undefined, revision };
}

function batch(...events: WatchEvent[]): WatchBatch {
  const revision = events.at(-1)?.revision ?? 0;
  const header = { clusterId: 1n, memberId: 2n, revision, raftTerm: 3 };
  return { header, events, revision, progress: false };
}

async function newDisk(): Promise<MemoryDisk> {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/d");
  return disk;
}

async function write(disk: MemoryDisk, path: string, since: number, ...batches: WatchBatch[]) {
  const header = { format: 1, clusterId: "cafe", since } as const;
  const writer = await IncrementWriter.create(disk, path, header);
  for (const each of batches) await writer.add(each, Number.MAX_SAFE_INTEGER);
  const leases = [{ id: "7b", ttlSeconds: 60 }];
  return writer.finish(leases, { time: "2026-01-02T03:04:05.000Z", authRevision: 4 });
}

async function contentOf(disk: MemoryDisk, path: string): Promise<Buffer> {
  const file = await disk.open(path, "read");
  const bytes = Buffer.alloc(await file.size());
  await file.read(bytes, 0);
  await file.close();
  return bytes;
}

async function save(disk: MemoryDisk, path: string, bytes: Buffer): Promise<void> {
  const file = await disk.open(path, "create-exclusive");
  await file.write(bytes, 0, bytes.length, 0);
  await file.close();
}

test("row keys round-trip through encoding, and truncated ones are rejected", () => {
  for (const at of [
    { main: 1, sub: 0, isTombstone: false },
    { main: 2 ** 40, sub: 77, isTombstone: true },
  ]) {
    const bytes = encodeRowKey(at);
    expect(decodeRowKey(bytes, 0, bytes.length)).toEqual(at);
    expect(decodeRowKey(bytes, 0, bytes.length - 2)).toBeUndefined();
  }
});

describe("an increment", () => {
  test("holds the changes in order, with sub revisions restarting at each revision", async () => {
    const disk = await newDisk();
    const { sha256, end } = await write(
      disk,
      "/d/a.inc",
      10,
      batch(event(11, "a", "1"), event(11, "b", "2"), event(12, "a")),
      batch(event(13, "c", "3")),
    );
    expect(end).toMatchObject({ revision: 13, changes: 4, authRevision: 4 });
    const rows: string[] = [];
    const facts = await readIncrement(disk, "/d/a.inc", ({ at }) => {
      rows.push(`${at.main}.${at.sub}${at.isTombstone ? "t" : ""}`);
    });
    expect(rows).toEqual(["11.0", "11.1", "12.0t", "13.0"]);
    expect(facts).toMatchObject({ sha256, end, leases: [{ id: "7b", ttlSeconds: 60 }] });
    expect(await disk.list("/d")).toEqual(["a.inc"]);
  });

  test("stops at the requested revision, and leaves no file when aborted", async () => {
    const disk = await newDisk();
    const header = { format: 1, clusterId: "1", since: 10 } as const;
    const writer = await IncrementWriter.create(disk, "/d/a.inc", header);
    await writer.add(batch(event(11, "a", "1"), event(12, "b", "2")), 11);
    expect(writer.revision).toBe(11);
    await writer.abort();
    expect(await disk.list("/d")).toEqual([]);
  });

  test("rejects a gap in the revisions", async () => {
    const disk = await newDisk();
    const missing = write(disk, "/d/a.inc", 10, batch(event(12, "a", "1")));
    await expect(missing).rejects.toThrow(MissingHistoryError);
  });

  test("is rejected if any bit is flipped or the file is truncated", async () => {
    const disk = await newDisk();
    const events = Array.from({ length: 40 }, (_, i) => event(11 + i, `key ${i}`, `value ${i}`));
    await write(disk, "/whole.inc", 10, batch(...events));
    const whole = await contentOf(disk, "/whole.inc");
    const random = new Random(7);
    for (let tries = 0; tries < 200; tries++) {
      const bytes = Buffer.from(whole);
      const position = random.below(whole.length);
      bytes[position] = (bytes[position] as number) ^ (1 << random.below(8));
      await save(disk, `/flip-${tries}`, bytes);
      const reading = readIncrement(disk, `/flip-${tries}`);
      await expect(reading, `byte ${position}`).rejects.toThrow(BackupError);
      const length = random.below(whole.length);
      await save(disk, `/cut-${tries}`, whole.subarray(0, length));
      await expect(readIncrement(disk, `/cut-${tries}`), `cut ${length}`).rejects.toThrow(
        "is damaged",
      );
    }
  });
});

describe("chains", () => {
  const full = (sha256: string, revision: number, compactRevision = 0): FullBackup => ({
    path: `${sha256}.db`,
    revision,
    compactRevision,
    authRevision: 1,
    memberIds: [],
    sha256,
    time: `2026-01-01T00:00:0${revision % 10}.000Z`,
    sizeBytes: 1,
  });
  const increment = (
    sha256: string,
    previous: string | undefined,
    since: number,
    revision: number,
  ): IncrementInfo => ({
    path: `${sha256}.inc`,
    header: {
      format: 1,
      clusterId: "1",
      since,
      ...(previous && {
        previous: { kind: "full", file: previous, sha256: previous, time: "2026-01-01T00:00:00Z" },
      }),
    },
    end: { revision, time: `2026-01-01T00:01:${revision % 60}Z`, changes: 1, authRevision: 1 },
    sha256,
    sizeBytes: 1,
  });
  const backups = (...all: (FullBackup | IncrementInfo)[]): Backups => ({
    fulls: all.filter((each) => "compactRevision" in each),
    increments: all.filter((each) => "header" in each),
    damaged: [],
  });
  const names = (all: Backups) =>
    chainsOf(all).map((chain) => [
      chain.full.sha256,
      ...chain.increments.map(({ sha256 }) => sha256),
    ]);

  test("link backups by hash, and follow the longer branch at a fork", () => {
    const all = backups(
      full("f", 10),
      increment("a", "f", 10, 20),
      increment("b", "a", 20, 30),
      increment("short", "a", 20, 25),
      increment("other", "x", 20, 40),
      increment("byRevision", undefined, 30, 35),
    );
    expect(names(all)).toEqual([["f", "a", "b", "byRevision"]]);
    expect(endRevision(chainsOf(all)[0] as never)).toBe(35);
  });

  test("are found quickly if every increment is present twice", () => {
    const chain = Array.from({ length: 500 }, (_, i) =>
      increment(`${i + 1}`, `${i}`, i + 1, i + 2),
    );
    expect(names(backups(full("0", 1), ...chain, ...chain))[0]).toHaveLength(501);
  });

  test("are chosen for a revision so that the fewest increments are needed", () => {
    const chains = chainsOf(
      backups(
        full("early", 10, 5),
        increment("a", "early", 10, 20),
        increment("b", "a", 20, 30),
        full("late", 25, 22),
        increment("c", "late", 25, 40),
      ),
    );
    const chosen = (revision: number) => {
      const chain = chainFor(chains, revision);
      return chain && [chain.full.sha256, ...chain.increments.map(({ sha256 }) => sha256)];
    };
    expect(chosen(4)).toBeUndefined();
    expect(chosen(7)).toEqual(["early"]);
    expect(chosen(15)).toEqual(["early", "a"]);
    expect(chosen(24)).toEqual(["early", "a", "b"]);
    expect(chosen(25)).toEqual(["late"]);
    expect(chosen(30)).toEqual(["late", "c"]);
    expect(chosen(41)).toBeUndefined();
  });

  test("list the time and revision of each backup", () => {
    const [chain] = chainsOf(backups(full("f", 10), increment("a", "f", 10, 20)));
    expect(restorePoints(chain as never)).toEqual([
      { time: "2026-01-01T00:00:00Z", revision: 10 },
      { time: "2026-01-01T00:01:20Z", revision: 20 },
    ]);
  });
});
