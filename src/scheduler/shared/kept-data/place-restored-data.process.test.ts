// Tests the placing of restored data on the real file system. Links stand in for volumes.

import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { writeTree } from "../../../io/archive/testing/archives.ts";
import { systemTreeDisk, type TreeDisk } from "../../../io/disk/tree-disk.ts";
import {
  finishPlacement,
  hasPlacement,
  placeRestoredData,
  prepareStaging,
  undoPlacement,
} from "./place-restored-data.ts";

/** The simulator tests power cuts, so this test does not wait for the disk. */
const disk: TreeDisk = { ...systemTreeDisk, syncFolder: async () => {} };

const oldFiles = {
  "volume/shop/db+/db": "old",
  "volume/shop/db+/db-wal": "old",
  "volume/shop/later/a": "old",
  "volume/shop/state/a": "old",
  "photos/a": "old",
  "photos/b": "old",
  "photos/lost+found/1": "fsck",
  "release/db": "replaced",
  "release/db-wal": "replaced",
  "release/code": "code",
};

async function stage() {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "portal-place-")));
  onTestFinished(() => fs.rmSync(root, { recursive: true }));
  const dataFolder = join(root, "agent");
  writeTree(root, oldFiles);
  fs.mkdirSync(dataFolder);
  fs.symlinkSync(join(root, "volume"), join(dataFolder, "kept"));
  fs.symlinkSync(join(root, "photos"), join(root, "volume/shop/uploads"));
  const staging = await prepareStaging(disk, dataFolder, "shop");
  writeTree(staging.areas[0].staged, { "db+/db": "new", "state+/state": "new" });
  writeTree(staging.areas[1]?.staged ?? "", { "uploads/a": "new", "uploads/c": "new" });
  const replacements = [{ name: "db+", path: join(root, "release/db"), release: root }];
  const startRescue = async () => {
    fs.mkdirSync(join(root, "rescued"));
    return join(root, "rescued");
  };
  const read = (folder = ""): [string, string][] =>
    fs.readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) return read(path);
      return entry.isFile() ? [[path, fs.readFileSync(join(root, path), "utf8")]] : [];
    });
  const placement = { dataFolder, worker: "shop", id: "1", staging, replacements };
  return {
    ...{ root, dataFolder, staging },
    files: () => Object.fromEntries(read()),
    place: (used = disk) => placeRestoredData(used, placement, startRescue),
  };
}

/** Returns a disk that fails from the given rename on. */
function failingAfter(renames: number): TreeDisk {
  let left = renames;
  const rename = (from: string, to: string) =>
    left-- > 0 ? disk.rename(from, to) : Promise.reject(new Error(`cut at ${basename(from)}`));
  return { ...disk, rename };
}

describe.skipIf(process.platform !== "linux")("placing restored data", () => {
  test("keeps the layout, rescues what it replaces, and leaves other paths alone", async () => {
    const { root, dataFolder, files, place } = await stage();
    const names = ["db+", "state+", "uploads"];
    expect(await place()).toEqual({ names, rescued: [join(root, "rescued")] });
    expect(await hasPlacement(disk, dataFolder, "shop")).toBe(true);
    await finishPlacement(disk, dataFolder, "shop");
    expect(await hasPlacement(disk, dataFolder, "shop")).toBe(false);
    expect(files()).toEqual({
      "volume/shop/db+/db": "new",
      "volume/shop/later/a": "old",
      "volume/shop/state+/state": "new",
      "photos/a": "new",
      "photos/c": "new",
      "photos/lost+found/1": "fsck",
      "release/code": "code",
      "rescued/db+/db": "old",
      "rescued/db+/db-wal": "old",
      "rescued/state/a": "old",
      "rescued/uploads/a": "old",
      "rescued/uploads/b": "old",
      "rescued/in-release,1/db": "replaced",
      "rescued/in-release,1/db-wal": "replaced",
    });
    expect(fs.readlinkSync(join(dataFolder, "kept/shop/uploads"))).toBe(join(root, "photos"));
    expect(fs.readdirSync(join(root, "photos"))).toEqual(["a", "c", "lost+found"]);
  });

  test("is undone after a failure at any step, even if each undo is interrupted too", async () => {
    let isComplete = false;
    let renames = 0;
    for (; !isComplete; renames++) {
      const { root, dataFolder, files, place } = await stage();
      isComplete = await place(failingAfter(renames)).then(Boolean, () => false);
      for (let attempt = 0; await hasPlacement(disk, dataFolder, "shop"); attempt++) {
        expect(attempt).toBeLessThan(30);
        await undoPlacement(failingAfter(1), dataFolder, "shop").catch(() => {});
      }
      if (renames > 0) expect(fs.existsSync(join(root, "rescued"))).toBe(false);
      await undoPlacement(disk, dataFolder, "shop");
      const data = Object.entries(files()).filter(([path]) => !path.endsWith(".part"));
      expect(Object.fromEntries(data), `after ${renames} renames`).toEqual(oldFiles);
    }
    expect(renames).toBeGreaterThan(12);
  });

  test("is not undone while one of its volumes is away", async () => {
    const { root, dataFolder, files, place } = await stage();
    await place();
    fs.renameSync(join(root, "photos"), join(root, "away"));
    await expect(undoPlacement(disk, dataFolder, "shop")).rejects.toThrow("is not mounted");
    expect(await hasPlacement(disk, dataFolder, "shop")).toBe(true);
    fs.renameSync(join(root, "away"), join(root, "photos"));
    await undoPlacement(disk, dataFolder, "shop");
    expect(files()).toEqual(oldFiles);
  });

  test("does not follow a link that has taken the place of the staged data", async () => {
    const { root, staging, files, place } = await stage();
    const staged = join(staging.areas[1]?.staged ?? "", "uploads");
    fs.rmSync(staged, { recursive: true });
    fs.symlinkSync(join(root, "release"), staged);
    await expect(place()).rejects.toThrow("has been moved or removed");
    expect(files()).toMatchObject(oldFiles);
  });
});
