import { expect, test } from "vitest";
import { FileStore } from "../../micro/store/file-store.ts";
import { AgentDirectory } from "../../scheduler/agent/directory/agent-directory.ts";
import { caseBlindDisk } from "../testing/case-blind-disk.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import type { Disk } from "./disk.ts";

const open = (disk: Disk, table = "Users") => new FileStore({ folder: "/s", table }, { disk });
const contents = async (store: FileStore) =>
  Object.fromEntries((await store.records()).map(({ key, text }) => [key, text]));

test("a FileStore keeps keys and tables apart that differ only in case", async () => {
  const disk = caseBlindDisk(new MemoryDisk(1));
  const keys = ["ann", "Ann", "ANN", "é", "É", "A".repeat(248)];
  for (const key of keys) await open(disk).write(key, key);
  await open(disk, "users").write("ann", "other");
  expect(await contents(open(disk))).toEqual(Object.fromEntries(keys.map((key) => [key, key])));
  expect(await contents(open(disk, "users"))).toEqual({ ann: "other" });
});

test("a FileStore opens after a move between the two kinds of file system", async () => {
  const disk = new MemoryDisk(1);
  await open(disk).write("Ann", "1");
  expect(await disk.list("/s/default/Users")).toEqual(["Ann.record"]);
  expect(await open(caseBlindDisk(disk), "users").read("Ann")).toBeUndefined();
  expect(await open(caseBlindDisk(disk)).read("ann")).toBeUndefined();
  await open(caseBlindDisk(disk)).write("ann", "2");
  expect(await contents(open(disk))).toEqual({ Ann: "1", ann: "2" });
});

test("an agent keeps workers apart that differ only in case, and keeps their earlier files", async () => {
  const disk = caseBlindDisk(new MemoryDisk(1));
  await disk.makeFolder("/a/instances/Web/0/stderr");
  const folder = await AgentDirectory.open(
    { path: "/a", maxRetired: 0 },
    { disk, randomId: () => "x" },
  );
  expect(await disk.list(await folder.acquire("Web", "0"))).toEqual(["stderr"]);
  expect(await disk.list(await folder.acquire("web", "0"))).toEqual([]);
  expect(await folder.retire("Web", "0")).toEqual([{ worker: "Web", slot: "0" }]);
});
