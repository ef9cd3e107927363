import { expect, test } from "vitest";
import { byLength } from "../../../test/support/length.ts";
import { Random } from "../../base/random.ts";
import { MemoryDisk, systemError } from "../../io/testing/memory-disk.ts";
import { openWal } from "./testing/open-wal.ts";
import { Wal, type WalEntry, WalFailedError, WalFullError } from "./wal.ts";

const options = { folder: "/data/wal", segmentBytes: 1_000_000 };

/** Counts the bytes written, and can fail writes halfway with ENOSPC, as a write into a hole does. */
class ObservedDisk extends MemoryDisk {
  writtenBytes = 0;
  isFull = false;

  override async open(...args: Parameters<MemoryDisk["open"]>) {
    const file = await super.open(...args);
    const write = file.write.bind(file);
    file.write = async (source, start, end, position) => {
      const { isFull } = this;
      this.writtenBytes += end - start;
      await write(source, start, isFull ? (start + end) >>> 1 : end, position);
      if (isFull) throw systemError("ENOSPC", args[0]);
    };
    return file;
  }
}

async function start(seed: number) {
  const disk = new ObservedDisk(seed);
  const random = new Random(seed);
  const pool = random.bytes(200_000);
  const log: WalEntry[] = [];
  const wal = await Wal.create({ ...options, nodeId: 1n, clusterId: 2n }, { disk });
  const append = async (count: number, bytes: number) => {
    for (let i = 0; i < count; i++) {
      const from = random.below(pool.length - bytes);
      const data = pool.subarray(from, from + bytes);
      const entry = { term: 1, index: log.length + 1, type: 0, data };
      await wal.append([entry], { term: 1, vote: 1n, commit: log.length }, true);
      log.push(entry);
    }
  };
  /** Returns the bytes written to the disk for each byte of the appended entries. */
  const amplification = async (count: number, bytes: number) => {
    const before = disk.writtenBytes;
    await append(count, bytes);
    return (disk.writtenBytes - before) / (count * bytes);
  };
  /** Cuts the power, checks that all acknowledged entries survive, and returns how many did. */
  const recover = async () => {
    disk.crash();
    const opened = await openWal(options, { disk });
    await opened.wal.close();
    const { entries } = opened.recovered;
    const lost = log.filter(
      ({ data }, at) => Buffer.compare(data, entries[at]?.data ?? pool) !== 0,
    );
    expect(lost.length, `seed ${seed}`).toBe(0);
    return entries.length;
  };
  return { disk, random, log, append, amplification, recover };
}

test("writes large appends once, and preallocates zeros again when they become small", async () => {
  const { append, amplification, recover } = await start(1);
  await append(40, 100_000);
  // The first 256 KiB of each segment are always written out.
  expect(await amplification(40, 100_000)).toBeLessThan(1.3);
  await append(200, 10_000);
  expect(await amplification(300, 10_000)).toBeGreaterThan(1.6);
  await recover();
});

test("recovers all acknowledged entries after a power loss while it writes into holes", async () => {
  for (let seed = 0; seed < byLength({ short: 3, full: 12 }); seed++) {
    const { disk, random, append, recover } = await start(seed);
    await append(25, 150_000);
    disk.writesUntilCrash = random.below(12);
    await expect(append(20, 150_000)).rejects.toThrow(WalFailedError);
    await recover();
  }
});

test.each([0, 2])(
  "removes a partial append that it cannot overwrite on a full disk (then %i appends)",
  async (laterAppends) => {
    const { disk, log, append, recover } = await start(2);
    await append(25, 150_000);
    disk.isFull = true;
    await expect(append(1, 150_000)).rejects.toThrow(WalFullError);
    await expect(append(1, 150_000)).rejects.toThrow(WalFullError);
    disk.isFull = false;
    await append(laterAppends, 1_000);
    expect(await recover()).toBe(log.length);
  },
);
