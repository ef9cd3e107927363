// Damages a small WAL in every way, and checks that whatever is lost is covered by a doubt.

import { expect, test } from "vitest";
import { byLength } from "../../../../../test/support/length.ts";
import { ManualClock } from "../../../../io/testing/manual-clock.ts";
import { MemoryDisk, systemError } from "../../../../io/testing/memory-disk.ts";
import { describeDamage } from "../../../../wire/repair-report.ts";
import { finishRebuild } from "../../../wal/create-log.ts";
import { WalCorruptError } from "../../../wal/errors.ts";
import { RecordEncoder } from "../../../wal/record-encoder.ts";
import { RepairStatus } from "../../damage/repair-status.ts";
import { readVoteRecord } from "../../log/vote-record.ts";
import { inspectLog } from "./inspect-log.ts";
import { createGuardedLog, type OpenLogOptions, openLog } from "./open-log.ts";

const folder = "/wal";
const vote = `${folder}/vote`;
const ids = { nodeId: 0xabcd_ef01_2345_6789n, clusterId: 7n };
const clock = new ManualClock();
const start = { index: 6, term: 2 };
const entryOf = (
  index: number,
  term = index < 12 ? 2 : 3,
  data = Buffer.from(`<${index}/${term}>`.padEnd(40, "x")),
) => ({ term, index, type: 0, data });
const all = Array.from({ length: 20 }, (_, i) => entryOf(i + 1));
const unapplied = all.slice(start.index);

/** Writes two segments. Entries 12 and 13 of term 2 are replaced in term 3. */
async function written(seed = 1) {
  const disk = new MemoryDisk(seed);
  const log = await createGuardedLog(folder, ids, { walSegmentBytes: 1400 }, { disk, clock });
  for (const entry of all) {
    if (entry.index === 12) await log.append([entryOf(12, 2), entryOf(13, 2)], undefined, true);
    await log.append([entry], { term: entry.term, vote: 5n, commit: entry.index - 1 }, true);
  }
  await log.close();
  const segments = log.extentsFrom(0).map(({ path }) => path);
  return { disk, segments, last: segments.at(-1) as string };
}

async function open(disk: MemoryDisk, options: OpenLogOptions = {}, from = start) {
  await finishRebuild(disk, folder);
  const { log, recovered, doubt, absences } = await openLog(folder, from, options, { disk, clock });
  await log.close();
  return { ...recovered, doubt, absences };
}

async function flip(disk: MemoryDisk, text: string) {
  for (const name of await disk.list(folder)) {
    const bytes = disk.bytesOf(`${folder}/${name}`);
    const at = name.endsWith(".wal") ? bytes.indexOf(text) : -1;
    if (at >= 0) disk.replace(`${folder}/${name}`, bytes.fill("?", at, at + 1));
  }
}

async function putBackCopy(disk: MemoryDisk, path: string) {
  const bytes = disk.bytesOf(path);
  await disk.remove(path);
  disk.replace(path, bytes);
}

const usedBytes = (bytes: Buffer) =>
  bytes.subarray(0, 4096).findLastIndex((byte) => byte !== 0) + 1;

test.each([
  [
    "a flipped bit",
    byLength({ short: 37, full: 11, long: 3 }),
    (bytes: Buffer, at: number) =>
      bytes.fill((bytes[at] as number) ^ (1 << ((at >> 3) % 8)), at, at + 1),
  ],
  [
    "a zeroed sector",
    512,
    (bytes: Buffer, at: number) => bytes.fill(0, at, Math.min(bytes.length, at + 512)),
  ],
  ["a zeroed end", 512, (bytes: Buffer, at: number) => bytes.fill(0, at)],
  [
    "a sector of garbage",
    512,
    (bytes: Buffer, at: number) => bytes.fill("junk", at, Math.min(bytes.length, at + 512)),
  ],
  [
    "a truncation",
    byLength({ short: 104, full: 20, long: 4 }),
    (bytes: Buffer, at: number) => bytes.subarray(0, at),
  ],
])("%s anywhere leaves the whole log or a doubt that covers it", async (_, step, damage) => {
  const sound = await written();
  expect(sound.segments).toHaveLength(2);
  for (const path of [...sound.segments, vote]) {
    for (let at = 0; at < usedBytes(sound.disk.bytesOf(path)); at += step) {
      const { disk } = await written();
      disk.replace(path, damage(disk.bytesOf(path), at));
      const { entries, hardState, doubt, nodeId } = await open(disk);
      const place = `${path} at ${at}`;
      expect({ nodeId, ...hardState }, place).toMatchObject({
        nodeId: ids.nodeId,
        term: 3,
        vote: 5n,
      });
      const count = doubt ? Math.max(0, (hardState?.commit ?? 0) - start.index) : undefined;
      expect(entries.slice(0, count), place).toEqual(unapplied.slice(0, count));
      expect(doubt?.term ?? 3, place).toBe(3);
      if (doubt?.isEndKnown) expect(doubt.held, place).toEqual({ index: 20, term: 3 });
    }
  }
});

test("a log whose last sectors are zeroed never looks intact, and an intact one always does", async () => {
  for (let size = 380; size < 440; size += 4) {
    const disk = new MemoryDisk(1);
    const log = await createGuardedLog(folder, ids, {}, { disk, clock });
    await log.append([], { term: 2, vote: 0n, commit: 0 }, true);
    await log.append([entryOf(1, 2, Buffer.alloc(size, size % 8))], undefined, true);
    await log.close();
    const empty = { index: 0, term: 0 };
    const second = await openLog(folder, empty, {}, { disk, clock });
    expect(second.doubt).toBeUndefined();
    await second.log.append([entryOf(2), entryOf(3)], undefined, true);
    await second.log.close();
    disk.bytesOf(log.extentsFrom(0)[0]?.path as string).fill(0, 512);
    expect((await open(disk, {}, empty)).doubt?.term).toBe(2);
  }
});

test.each([
  ["<3/2>", start],
  ["<11/2>", { index: 11, term: 2 }],
  ["<20/3>", { index: 20, term: 3 }],
])("even a single member repairs entry %s, which its database holds", async (text, from) => {
  const { disk, last } = await written();
  await flip(disk, text);
  const { entries, doubt } = await open(disk, { isSoleVoter: () => true }, from);
  expect([entries, doubt]).toEqual([all.slice(from.index), undefined]);
  expect(await disk.exists(`${last}.broken`)).toBe(true);
});

test.each([
  ["repair is off", { autoRepair: false }],
  ["there is no peer", { isSoleVoter: () => true }],
])("a lost entry is refused if %s, until the loss is accepted", async (_, options) => {
  const { disk } = await written();
  await flip(disk, "<16/3>");
  const names = await disk.list(folder);
  await expect(open(disk, options)).rejects.toThrow(WalCorruptError);
  expect(await disk.list(folder)).toEqual(names);
  const accepted = await open(disk, { ...options, acceptsLogLoss: true });
  const doubt = "isSoleVoter" in options ? undefined : { acceptsLoss: true };
  expect(accepted).toMatchObject({ lastIndex: 15, doubt });
});

test("a missing or copied segment leaves the term known, and a copied directory does not", async () => {
  const doubtAfter = async (change: (disk: MemoryDisk, last: string) => Promise<void>) => {
    const { disk, last } = await written();
    await change(disk, last);
    return (await open(disk)).doubt;
  };
  const known = { term: 3, isEndKnown: false };
  expect(await doubtAfter((disk, last) => disk.remove(last))).toMatchObject(known);
  expect(await doubtAfter(putBackCopy)).toMatchObject(known);
  expect(await doubtAfter((disk) => putBackCopy(disk, vote))).toMatchObject({ term: undefined });
});

test("a segment that is rolled back in place is noticed", async () => {
  const { disk, last } = await written();
  const old = Buffer.from(disk.bytesOf(last));
  const { log } = await openLog(folder, start, {}, { disk, clock });
  clock.advance(250);
  await log.append([entryOf(21)], undefined, true);
  await log.close();
  disk.replace(last, old);
  expect((await open(disk)).doubt).toMatchObject({ term: 3, isEndKnown: false });
});

test("only evidence that fits a power cut or a move has that cause, also after a restart", async () => {
  const causeAfter = async (...changes: ((disk: MemoryDisk, last: string) => unknown)[]) => {
    const { disk, last } = await written();
    for (const change of changes) {
      await change(disk, last);
      await open(disk);
    }
    return (await open(disk)).doubt?.cause ?? "none";
  };
  const tear = (disk: MemoryDisk, last: string) => disk.bytesOf(last).fill(1, 3072, 3080);
  const move = (disk: MemoryDisk) => putBackCopy(disk, vote);
  const shorten = (disk: MemoryDisk, last: string) => disk.bytesOf(last).fill(0, 512);
  expect(await causeAfter(tear)).toBe("powerCut");
  expect(await causeAfter(tear, tear)).toBe("powerCut");
  expect(await causeAfter(move)).toBe("move");
  expect(await causeAfter(move, tear)).toBe("move");
  expect(await causeAfter(shorten)).toBe("none");
  expect(await causeAfter(shorten, tear)).toBe("none");
  expect(await causeAfter(tear, putBackCopy)).toBe("none");
  expect(await causeAfter(putBackCopy, tear)).toBe("none");
  expect(await causeAfter((disk) => flip(disk, "<16/3>"))).toBe("none");
});

test("the loss of the last append before a pause does not pass for a torn write", async () => {
  const { disk, last } = await written();
  const { log } = await openLog(folder, start, {}, { disk, clock });
  const end = usedBytes(disk.bytesOf(last));
  await log.append([entryOf(21, 3, Buffer.alloc(900, 1))], undefined, true);
  clock.advance(250);
  await expect
    .poll(async () => (await readVoteRecord(disk, folder))?.segmentBytes)
    .toBeGreaterThan(end + 900);
  await log.close();
});

test("absences survive a power cut, and those in a copy are marked", async () => {
  const { disk } = await written();
  const { log } = await openLog(folder, start, {}, { disk, clock });
  const matches = new Map([[2n ** 64n - 1n, 17]]);
  await log.storeAbsences({ term: 3, matches: new Map([...matches, [9n, 4]]), isCurrent: true });
  await log.storeAbsences({ term: 3, matches, isCurrent: true });
  await log.close();
  disk.crash();
  expect((await open(disk)).absences).toEqual({ term: 3, matches, isCurrent: true });
  await putBackCopy(disk, vote);
  for (const _ of [1, 2]) expect((await open(disk)).absences.isCurrent).toBe(false);
});

test("a return is recorded on a full disk, and a failed removal is reported", async () => {
  const { disk } = await written();
  const { log } = await openLog(folder, start, {}, { disk, clock });
  const store = (id: bigint) =>
    log.storeAbsences({ term: 3, matches: new Map([[id, 1]]), isCurrent: true });
  await store(1n);
  disk.fault = (operation, path) => (operation === "remove" ? systemError("EIO", path) : undefined);
  expect(await store(2n)).toBe(false);
  disk.fault = (_, path) => (path.includes("absent-3") ? systemError("ENOSPC", path) : undefined);
  expect(await store(3n)).toBe(true);
  await log.close();
  expect((await open(disk)).absences.matches.size).toBe(0);
});

test("a damaged vote record is counted as a repair, and a copy is not", async () => {
  const repairsAfter = async (change: (disk: MemoryDisk) => unknown) => {
    const { disk } = await written();
    const repairStatus = new RepairStatus();
    await change(disk);
    const { log, doubt } = await openLog(folder, start, {}, { disk, clock, repairStatus });
    if (doubt) doubt.term = 3;
    await log.append([entryOf(21, 5)], undefined, true);
    await log.close();
    return [repairStatus.found.log, repairStatus.repaired.log, repairStatus.damages.length];
  };
  expect(await repairsAfter((disk) => disk.bytesOf(vote).fill(1, 0, 1))).toEqual([1, 1, 0]);
  expect(await repairsAfter((disk) => putBackCopy(disk, vote))).toEqual([0, 0, 0]);
});

test("a waiting member names the voter to start, and the unsafe flag only after a long wait", async () => {
  const { disk } = await written();
  const repairStatus = new RepairStatus();
  await putBackCopy(disk, vote);
  const findMember = () => ({ name: "m3", peerURLs: ["http://m3:2380"] }) as never;
  const { log, doubt } = await openLog(
    folder,
    start,
    { findMember },
    { disk, clock, repairStatus },
  );
  const textAfter = (waitMs: number) => {
    clock.advance(waitMs);
    doubt?.onWaiting?.({ kind: "unreported", missing: [3n] });
    return repairStatus.damages.map(describeDamage).join();
  };
  expect(textAfter(60_000)).toContain("start m3 at http://m3:2380");
  expect(textAfter(0)).not.toMatch(/damaged|--accept-log-loss/);
  expect(textAfter(600_000)).toMatch(/start m3 .*--accept-log-loss/);
  await log.close();
});

test("--rejoin is not reported as damage", async () => {
  const { disk } = await written();
  const repairStatus = new RepairStatus();
  const { log } = await openLog(folder, start, { rejoin: true }, { disk, clock, repairStatus });
  expect(repairStatus.damages.map(describeDamage).join()).toMatch(/^it was started with --rejoin/);
  await log.close();
});

test("--rejoin needs no running peer if the member knows that it has others", async () => {
  const { disk } = await written();
  const identify = () => Promise.reject(new Error("no peer"));
  expect((await open(disk, { rejoin: true, identify })).doubt).toBeDefined();
});

test("--rejoin leaves a single member unchanged if it finds no peer", async () => {
  const { disk } = await written();
  const identify = () => Promise.reject(new Error("no peer"));
  await expect(open(disk, { rejoin: true, isSoleVoter: () => true, identify })).rejects.toThrow(
    "no peer",
  );
  expect((await open(disk)).doubt).toBeUndefined();
});

test("a log opens on a full disk with a vote that only the record holds", async () => {
  const { disk } = await written();
  const { log } = await openLog(folder, start, {}, { disk, clock });
  disk.fault = (operation, path) =>
    operation === "write" && path !== vote ? systemError("ENOSPC", path) : undefined;
  await expect(log.append([], { term: 4, vote: 6n, commit: 19 }, true)).rejects.toThrow("no space");
  await log.close();
  expect((await open(disk)).hardState).toMatchObject({ term: 4, vote: 6n });
});

test("a flipped bit in the head of a frame costs nothing", async () => {
  for (const distance of [25, 22, 17, 16, 13, 8]) {
    const { disk, last } = await written();
    const bytes = disk.bytesOf(last);
    const at = bytes.indexOf("<20/3>") - distance;
    bytes.fill((bytes[at] as number) ^ 1, at, at + 1);
    expect(await open(disk)).toMatchObject({ entries: unapplied, doubt: undefined });
  }
});

test("the vote record shows what was committed if all segments are missing", async () => {
  const { disk, segments } = await written();
  for (const path of segments) await disk.remove(path);
  expect((await open(disk)).doubt?.commit).toBeGreaterThan(10);
});

test("a power cut at any step of a repair keeps the doubt and the remnants", async () => {
  for (let step = 0, isDone = false; !isDone; step++) {
    const { disk } = await written(step);
    await flip(disk, "<16/3>");
    let left = step;
    disk.reordersNames = step % 2 === 0;
    disk.fault = (_, path) => (left-- <= 0 ? systemError("EIO", path) : undefined);
    isDone = await open(disk).then(
      () => true,
      () => false,
    );
    disk.fault = () => undefined;
    disk.crash();
    const { lastIndex, doubt } = await open(disk);
    expect([lastIndex, doubt?.term, doubt?.held.index]).toEqual([15, 3, 20]);
    expect(doubt?.remnants.get(17)).toEqual({ ...entryOf(17), previousTerm: 3 });
  }
});

test("a doubt survives further damage, and ends with a durable entry of a later term", async () => {
  const { disk } = await written();
  await flip(disk, "<16/3>");
  await open(disk);
  await flip(disk, "<9/2>");
  const repairStatus = new RepairStatus();
  const { log, doubt } = await openLog(folder, start, {}, { disk, clock, repairStatus });
  expect([doubt?.held.index, doubt?.remnants.has(9), doubt?.remnants.has(20)]).toEqual([
    20,
    true,
    true,
  ]);
  await log.append(all.slice(8), { term: 5, vote: 0n, commit: 20 }, true);
  expect(repairStatus.damages).toHaveLength(1);
  await log.append([entryOf(21, 5)], undefined, true);
  expect([repairStatus.damages, repairStatus.repaired.log]).toEqual([[], 1]);
  await log.close();
  expect((await disk.list(folder)).filter((name) => name.startsWith("doubt"))).toEqual([]);
});

test("only a change of the term or the vote writes the vote record", async () => {
  const { disk } = await written();
  const { log } = await openLog(folder, start, {}, { disk, clock });
  const touched: string[] = [];
  disk.fault = (_, path) => void touched.push(path);
  await log.append([], { term: 3, vote: 5n, commit: 20 }, true);
  expect(touched).not.toContain(vote);
  await log.append([], { term: 4, vote: 5n, commit: 20 }, true);
  expect(touched).toContain(vote);
});

test("a member works without its vote record while that cannot be written", async () => {
  const { disk } = await written();
  disk.fault = (operation, path) =>
    operation === "write" && path === vote ? systemError("ENOSPC", path) : undefined;
  expect((await open(disk)).doubt).toBeUndefined();
  expect(await disk.exists(vote)).toBe(false);
});

test("an entry that directly follows an unreadable frame header never continues the log", async () => {
  const { disk, last } = await written();
  const forged = new RecordEncoder();
  for (const index of [20, 21]) forged.entry(3, index, 0, Buffer.from("forged"), 0, 6);
  forged.buffer.copy(disk.bytesOf(last), 2048, 0, forged.length);
  disk.bytesOf(last).fill(1, 2040, 2048);
  const logDamage = new WalCorruptError(last, 0, "a test");
  expect((await open(disk, { logDamage })).entries).toEqual(unapplied);
});

test("records inside a stored value are not taken for entries", async () => {
  const forged = new RecordEncoder();
  for (const index of [21, 22, 23]) forged.entry(3, index, 0, Buffer.from("forged"), 0, 6);
  forged.hardState({ term: 9, vote: 0n, commit: 99 });
  for (let shift = 0; shift < 8; shift++) {
    const { disk, last } = await written();
    const { log } = await openLog(folder, start, {}, { disk, clock });
    const value = Buffer.concat([
      Buffer.alloc(1200 + shift, 1),
      forged.buffer.subarray(0, forged.length),
    ]);
    await log.append([entryOf(21, 3, value)], undefined, true);
    await log.close();
    const end = usedBytes(disk.bytesOf(last)) - forged.length;
    // A power cut keeps only the last sectors of the append.
    const from = disk.bytesOf(last).indexOf(Buffer.alloc(64, 1));
    disk.bytesOf(last).fill(0, from - (from % 512) + 512, end - (end % 512));
    const { doubt } = await open(disk);
    expect([doubt?.term, doubt?.commit, doubt?.remnants.has(22)]).toEqual([3, 19, false]);
  }
});

test("refuses a log that lies beside another member's vote record", async () => {
  const [{ disk }, other] = [await written(), new MemoryDisk(1)];
  const log = await createGuardedLog(folder, { ...ids, nodeId: 2n }, {}, { disk: other, clock });
  await log.close();
  disk.replace(vote, other.bytesOf(vote));
  await expect(open(disk)).rejects.toThrow(
    "it has files of member abcdef0123456789 and of member 2",
  );
});

test("suggests an unmounted volume only if the directory holds nothing of the log", async () => {
  const { disk, segments } = await written();
  const finding = async () => String((await inspectLog(disk, folder, start)).contents);
  for (const path of segments) await disk.remove(path);
  expect(await finding()).not.toContain("not mounted");
  await disk.remove(vote);
  expect(await finding()).toContain("not mounted");
});
