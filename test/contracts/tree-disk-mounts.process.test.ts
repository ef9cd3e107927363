// The contract of a TreeDisk with a second file system. The real disk gets a small tmpfs.

import { execFileSync, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { writeTextFile } from "../../src/io/disk/text-file.ts";
import { systemTreeDisk } from "../../src/io/disk/tree-disk.ts";
import { MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";
import { memoryTreeDisk } from "../../src/io/testing/memory-tree-disk.ts";

const mayMount = process.platform === "linux" && spawnSync("unshare", ["-m", "true"]).status === 0;

function realMachine() {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "portal-mounts-")));
  let point = "";
  onTestFinished(() => {
    if (point) spawnSync("umount", [point]);
    fs.rmSync(root, { recursive: true });
  });
  return {
    root,
    disk: systemTreeDisk,
    mount(path: string) {
      execFileSync("mount", ["-t", "tmpfs", "-o", "size=64k", "tmpfs", path]);
      point = path;
    },
    unmount: () => void execFileSync("umount", [point]),
    fill: () => expect(() => fs.writeFileSync(join(point, "fill"), Buffer.alloc(1e6))).toThrow(),
  };
}

function memoryMachine() {
  const files = new MemoryFileSystem(() => 0);
  const top = files.makeVolume();
  return {
    root: "/root",
    disk: memoryTreeDisk(files),
    mount: (path: string) => files.mount(path, top),
    unmount: () => files.unmount(top),
    fill: () => void Object.assign(top.volume, { lacks: "blocks" }),
  };
}

describe.runIf(mayMount).each([
  ["system", realMachine],
  ["memory", memoryMachine],
])("%s disk", (_, makeMachine) => {
  async function open() {
    const machine = makeMachine();
    const { disk, root } = machine;
    const at = (name: string) => join(root, name);
    await disk.makeFolder(at("outer/volume"));
    await writeTextFile(disk, at("outer/volume/hidden"), "hidden");
    machine.mount(at("outer/volume"));
    await writeTextFile(disk, at("outer/volume/file"), "text");
    return { ...machine, at };
  }

  test("a mount hides the directory's entries until it is unmounted", async () => {
    const { disk, at, unmount } = await open();
    expect(await disk.list(at("outer/volume"))).toEqual(["file"]);
    expect(await disk.mountOf(at("outer/volume/file"))).toBe(at("outer/volume"));
    expect(await disk.mountOf(at("outer/volume"))).toBe(at("outer/volume"));
    unmount();
    expect(await disk.list(at("outer/volume"))).toEqual(["hidden"]);
    expect(await disk.mountOf(at("outer/volume"))).toBe(await disk.mountOf(at("outer")));
  });

  test("no rename or hard link crosses a mount, even through a symbolic link", async () => {
    const { disk, at } = await open();
    disk.replaceWithLink(at("link"), at("outer/volume"));
    for (const move of [disk.rename, disk.link])
      await expect(move?.(at("link/file"), at("moved"))).rejects.toMatchObject({ code: "EXDEV" });
  });

  test("a mount point cannot be renamed or removed, but its contents can", async () => {
    const { disk, at } = await open();
    const busy = { code: "EBUSY" };
    await disk.makeFolder(at("empty"));
    await expect(disk.rename(at("outer/volume"), at("moved"))).rejects.toMatchObject(busy);
    await expect(disk.rename(at("empty"), at("outer/volume"))).rejects.toMatchObject(busy);
    await expect(disk.removeTree(at("outer"))).rejects.toMatchObject(busy);
    expect(await disk.list(at("outer/volume"))).toEqual([]);
  });

  test("a mount moves with the directory that contains it", async () => {
    const { disk, at } = await open();
    await disk.rename(at("outer"), at("moved"));
    const names = await disk.list(at("moved/volume"));
    await disk.rename(at("moved"), at("outer"));
    expect(names).toEqual(["file"]);
  });

  test("an entry stays in place if a full volume has no room for the link to it", async () => {
    const { disk, at, fill } = await open();
    fill();
    // A tmpfs stores a short target in the inode.
    const [path, moved] = [at("outer/volume/file"), at(`outer/volume/${"m".repeat(200)}`)];
    expect(() => disk.replaceWithLink(path, moved, moved)).toThrow("ENOSPC");
    expect(await disk.readEntry(path, 9)).toBe("text");
  });

  test("a full volume refuses data, and leaves other volumes alone", async () => {
    const { disk, at, fill } = await open();
    fill();
    const writing = writeTextFile(disk, at("outer/volume/more"), "text");
    await expect(writing).rejects.toMatchObject({ code: "ENOSPC" });
    await disk.rename(at("outer/volume/file"), at("outer/volume/moved"));
    await writeTextFile(disk, at("more"), "text");
  });
});
