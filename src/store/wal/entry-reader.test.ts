import { expect, test } from "vitest";
import { Random } from "../../base/random.ts";
import { MemoryDisk } from "../../io/testing/memory-disk.ts";
import { segmentFileName } from "./format.ts";
import { Wal, WalCorruptError, type WalEntry } from "./wal.ts";

const folder = "/data/wal";

async function create(segmentBytes: number): Promise<{ disk: MemoryDisk; wal: Wal }> {
  const disk = new MemoryDisk(1);
  const wal = await Wal.create({ folder, nodeId: 7n, clusterId: 8n, segmentBytes }, { disk });
  return { disk, wal };
}

function entry(index: number, term: number, bytes = 100): WalEntry {
  return { term, index, type: 0, data: Buffer.alloc(bytes, `${index}/${term};`) };
}

function textOf(entries: readonly WalEntry[]): string {
  return entries.map(({ index, term, data }) => `${index} ${term} ${data}`).join("\n");
}

test.each([1, 2, 3, 4, 5])("reads committed entries from a growing WAL, seed %i", async (seed) => {
  const random = new Random(seed);
  const { wal } = await create(2000);
  const reader = wal.openReader();
  const model: WalEntry[] = [];
  let [term, commit, next] = [1, 0, 1];
  for (let round = 0; round < 200; round++) {
    if (random.chance(0.3)) {
      // A new leader replaces some of the entries that are not committed.
      term++;
      model.length = commit + random.below(model.length - commit + 1);
    }
    const batch = Array.from({ length: 1 + random.below(8) }, (_, i) =>
      entry(model.length + i + 1, term, random.below(300)),
    );
    model.push(...batch);
    await wal.append(batch, { term, vote: 0n, commit }, true);
    commit += random.below(Math.min(6, model.length - commit + 1));
    if (random.chance(0.1)) next = 1 + random.below(next);
    if (next > commit || random.chance(0.5)) continue;
    const page = await reader.read(next, commit, (index) => model[index - 1]?.term);
    expect(textOf(page)).toBe(textOf(model.slice(next - 1, commit)));
    next = commit + 1;
  }
  await reader.close();
  await wal.close();
});

test("limits the size of a page", async () => {
  const { wal } = await create(3_000_000);
  for (let index = 1; index <= 6; index++)
    await wal.append([entry(index, 1, 1 << 20)], undefined, true);
  const reader = wal.openReader();
  expect((await reader.read(1, 6, () => 1)).map(({ index }) => index)).toEqual([1, 2, 3, 4]);
  expect((await reader.read(5, 6, () => 1)).map(({ index }) => index)).toEqual([5, 6]);
  await reader.close();
  await wal.close();
});

test("rejects entries that are damaged, released or missing", async () => {
  const { disk, wal } = await create(1000);
  for (let index = 1; index <= 40; index++) await wal.append([entry(index, 1)], undefined, true);
  const file = await disk.open(`${folder}/${segmentFileName(0, 0)}`, "read-write");
  await file.write(Buffer.from("damage"), 0, 6, 400);
  await file.close();
  const reader = wal.openReader();
  await expect(reader.read(1, 40, () => 1)).rejects.toThrow(WalCorruptError);
  await expect(reader.read(30, 41, () => 1)).rejects.toThrow("expected entry 41");
  await wal.saveSnapshot({ index: 30, term: 1, confState: Buffer.from([8, 7]) });
  await wal.release(30);
  await expect(reader.read(1, 40, () => 1)).rejects.toThrow("no longer in the WAL");
  expect(await reader.read(31, 40, () => 1)).toHaveLength(10);
  await reader.close();
  await wal.close();
});
