import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { writeTree } from "../archive/testing/archives.ts";
import { removeTree, withEntry } from "./untrusted-tree.ts";

test.runIf(existsSync("/proc/self/fd"))(
  "a removal ignores a link that replaces a directory",
  async () => {
    const root = mkdtempSync(join(tmpdir(), "portal-tree-"));
    onTestFinished(() => rmSync(root, { recursive: true }));
    const [inside, outside] = [join(root, "inside"), join(root, "outside")];
    const deep = "b/".repeat(50);
    for (const path of [inside, outside]) writeTree(path, { a: "", [`${deep}file`]: "" });
    const removed = removeTree(inside).catch(() => undefined);
    while (existsSync(join(inside, "a"))) await setImmediate();
    if (existsSync(inside)) renameSync(inside, join(root, "moved"));
    symlinkSync(outside, inside);
    await removed;
    expect(readdirSync(join(outside, deep))).toEqual(["file"]);
  },
);

test.runIf(existsSync("/proc/self/fd"))(
  "a removal of a deep tree holds few descriptors",
  async () => {
    const root = mkdtempSync(join(tmpdir(), "portal-tree-"));
    onTestFinished(() => rmSync(root, { recursive: true }));
    writeTree(root, { [`${"a/".repeat(400)}file`]: "" });
    const countOpen = () => readdirSync("/proc/self/fd").length;
    const before = countOpen();
    let peak = 0;
    const removed = removeTree(join(root, "a"));
    for (; existsSync(join(root, "a")); await setImmediate()) peak = Math.max(peak, countOpen());
    await removed;
    expect(peak - before).toBeLessThan(200);
  },
);

test.runIf(existsSync("/proc/self/fd") && process.getuid?.() !== 0)(
  "a removal includes directories that their owner has locked",
  async () => {
    const root = mkdtempSync(join(tmpdir(), "portal-tree-"));
    writeTree(root, { "modules/locked/file": "" });
    chmodSync(join(root, "modules/locked"), 0);
    chmodSync(join(root, "modules"), 0o555);
    await removeTree(root);
    expect(existsSync(root)).toBe(false);
  },
);

test("an error names the real path of an entry", async () => {
  const root = mkdtempSync(join(tmpdir(), "portal-tree-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  await expect(withEntry(root, "a/b", (entry) => readFile(entry))).rejects.toThrow(
    `'${join(root, "a/b")}'`,
  );
});
