import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { writeTree } from "../../../io/archive/testing/archives.ts";
import { systemTreeDisk, type TreeDisk } from "../../../io/disk/tree-disk.ts";
import { moveEntry } from "./move-entries.ts";

const crossDevice = () => Promise.reject(Object.assign(new Error("EXDEV"), { code: "EXDEV" }));
const disk: TreeDisk = { ...systemTreeDisk, rename: crossDevice, link: crossDevice };

function makeTree(): [from: string, to: string] {
  const root = fs.mkdtempSync(join(tmpdir(), "portal-move-"));
  onTestFinished(() => fs.rmSync(root, { recursive: true }));
  writeTree(root, { "from/inner/tool": "text", "from/empty": "", "outside/secret": "" });
  return [join(root, "from"), join(root, "to")];
}

test.skipIf(process.platform === "win32")(
  "a move across mounts keeps modes, times and links",
  async () => {
    const [from, to] = makeTree();
    fs.symlinkSync("../outside", join(from, "link"));
    for (const name of ["inner/tool", "inner"]) {
      fs.chmodSync(join(from, name), 0o750);
      fs.utimesSync(join(from, name), 1_000, 1_000);
    }
    await moveEntry(disk, from, to);
    expect(fs.existsSync(from)).toBe(false);
    expect(fs.readFileSync(join(to, "inner/tool"), "utf8")).toBe("text");
    expect(fs.readFileSync(join(to, "empty"), "utf8")).toBe("");
    expect(fs.readlinkSync(join(to, "link"))).toBe("../outside");
    for (const name of ["inner/tool", "inner"]) {
      const { mode, mtimeMs } = fs.statSync(join(to, name));
      expect([mode & 0o777, mtimeMs]).toEqual([0o750, 1_000_000]);
    }
  },
);

test.runIf(process.platform === "linux")(
  "a name that cannot be copied leaves the source intact",
  async () => {
    const [from, to] = makeTree();
    fs.writeFileSync(Buffer.from(`${from}/inner/caf\xe9`, "latin1"), "");
    await expect(moveEntry(disk, from, to)).rejects.toThrow(`in ${from}/inner is not valid UTF-8`);
    expect([fs.readdirSync(join(from, "inner")).length, fs.existsSync(to)]).toEqual([2, false]);
  },
);

test("a target that vanishes during the copy leaves the source intact", async () => {
  const [from, to] = makeTree();
  const copyEntry = () => Promise.reject(Object.assign(new Error("ENOENT"), { code: "ENOENT" }));
  await expect(moveEntry({ ...disk, copyEntry }, from, to)).rejects.toThrow("ENOENT");
  expect(fs.readFileSync(join(from, "inner/tool"), "utf8")).toBe("text");
});
