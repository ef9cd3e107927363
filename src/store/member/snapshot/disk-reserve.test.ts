// Tests that a member rejects a snapshot, in either format, that would use the space that its WAL
// needs.

import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { Random } from "../../../base/random.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import { Store } from "../../mvcc/store.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { MemberSnapshots } from "./member-snapshots.ts";

const mebibyte = 1024 * 1024;
const { signal } = new AbortController();

async function openMember() {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/m");
  const databases = new LsmDatabaseFiles({}, { disk });
  // The database measures the free space too, which must not consume the mocked answers.
  const backend = await new LsmDatabaseFiles({}, { disk }).open("/m/db");
  const headroomBytes = vi.spyOn(backend, "headroomBytes").mockReturnValue(0);
  const store = Store.open({}, { backend });
  onTestFinished(() => store.close());
  const txn = store.begin();
  txn.put(Buffer.from("key"), Buffer.from("value"), 0n, false);
  txn.end();
  const folders = { memberFolder: "/m", tempFolder: "/m/snap" };
  const dependencies = { clock, disk, databases, store, appliedIndex: () => 1, ...folders };
  const freeBytes = vi.spyOn(databases, "freeBytes");
  return { disk, store, freeBytes, headroomBytes, snapshots: new MemberSnapshots(dependencies) };
}

test("the estimate for an archive includes the garbage that it copies", async () => {
  const { store, freeBytes, snapshots } = await openMember();
  vi.spyOn(store, "size").mockReturnValue({ totalBytes: 100 * mebibyte, inUseBytes: mebibyte });
  freeBytes.mockResolvedValue(50 * mebibyte);
  await (await snapshots.open(signal, "etcd")).close();
  await expect(snapshots.open(signal, "archive")).rejects.toThrow("needs 200 MiB");
  await expect(snapshots.write("/m/for-peer", undefined, "archive")).rejects.toThrow(
    "needs 200 MiB",
  );
});

test("a snapshot leaves the database's headroom free", async () => {
  const { freeBytes, headroomBytes, snapshots } = await openMember();
  freeBytes.mockResolvedValue(50 * mebibyte);
  await (await snapshots.open(signal, "etcd")).close();
  headroomBytes.mockReturnValue(49 * mebibyte);
  await expect(snapshots.open(signal, "etcd")).rejects.toThrow("It has 1 MiB left");
});

test.each(["etcd", "archive"] as const)(
  "a snapshot stops when free space runs out after the estimate was accepted: %s",
  async (format) => {
    const { disk, freeBytes, snapshots } = await openMember();
    freeBytes.mockResolvedValueOnce(50 * mebibyte).mockResolvedValue(mebibyte);
    await expect(snapshots.open(signal, format)).rejects.toThrow("less than 2 MiB for the log");
    expect(await disk.list("/m/snap")).toEqual([]);
  },
);

test.each(["etcd", "archive"] as const)(
  "snapshots for a client and a peer do not count the same free space: %s",
  async (format) => {
    const { disk, store, freeBytes, snapshots } = await openMember();
    const txn = store.begin();
    txn.put(Buffer.from("large"), Buffer.from(new Random(1).bytes(0.75 * mebibyte)), 0n, false);
    txn.end();
    await store.flush(1);
    const available = () => disk.availableBytes(Number.POSITIVE_INFINITY);
    disk.capacityBytes = 100 * mebibyte;
    disk.capacityBytes -= available() - 3 * mebibyte;
    // Both estimates are accepted. Later answers take a while, as those of a real disk do.
    freeBytes.mockResolvedValueOnce(50 * mebibyte).mockResolvedValueOnce(50 * mebibyte);
    freeBytes.mockImplementation(() => setImmediate(available()));
    await disk.makeFolder("/m/snap");
    const results = await Promise.allSettled([
      snapshots.open(signal, format),
      snapshots.write("/m/snap/for-peer", signal, format),
    ]);
    expect(results.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
    const seen = freeBytes.mock.settledResults.map(({ value }) => value as number);
    expect(Math.min(available(), ...seen)).toBeGreaterThanOrEqual(2 * mebibyte);
    expect(await disk.list("/m/snap")).toHaveLength(1);
  },
);
