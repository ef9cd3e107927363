import { expect, test } from "vitest";
import { MemoryDisk, systemError } from "../testing/memory-disk.ts";
import { makeDurableFolder } from "./durable-folder.ts";
import { writeTextFile } from "./text-file.ts";

/** Returns whether a file that is durably written to /a/b/c survives every one of many crashes. */
async function survives(make: (disk: MemoryDisk) => Promise<void>): Promise<boolean> {
  for (let seed = 0; seed < 20; seed++) {
    const disk = new MemoryDisk(seed);
    disk.reordersNames = true;
    await make(disk);
    await writeTextFile(disk, "/a/b/c/file", "text", { durable: true });
    disk.crash();
    if (!(await disk.exists("/a/b/c/file"))) return false;
  }
  return true;
}

test("every level survives a crash, which a plain mkdir does not ensure", async () => {
  expect(await survives((disk) => disk.makeFolder("/a/b/c"))).toBe(false);
  expect(await survives((disk) => makeDurableFolder(disk, "/a/b/c", "/a"))).toBe(false);
  expect(await survives((disk) => makeDurableFolder(disk, "/a/b/c"))).toBe(true);
});

test("syncs the levels that a killed process left unsynced", async () => {
  const afterKill = async (disk: MemoryDisk) => {
    await disk.makeFolder("/a/b/c");
    await makeDurableFolder(disk, "/a/b/c");
  };
  expect(await survives(afterKill)).toBe(true);
});

test("skips an ancestor that it may not read, but reports a failing disk", async () => {
  const disk = new MemoryDisk(1);
  const synced: string[] = [];
  let code = "EACCES";
  disk.fault = (_, path) => (path === "a" ? systemError(code, path) : void synced.push(path));
  await makeDurableFolder(disk, "a/b");
  expect(synced).toEqual(["a/b", "."]);
  code = "EIO";
  await expect(makeDurableFolder(disk, "a/b")).rejects.toMatchObject({ code });
});

test("writes a durable file on a file system that cannot sync directories", async () => {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/a");
  disk.fault = (_, path) => (path === "/a" ? systemError("EINVAL", path) : undefined);
  await writeTextFile(disk, "/a/file", "text", { durable: true });
  expect(await disk.list("/a")).toEqual(["file"]);
});
