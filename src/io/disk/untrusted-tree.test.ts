import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { writeTree } from "../archive/testing/archives.ts";
import { removeTree } from "./untrusted-tree.ts";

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
