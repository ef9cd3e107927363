import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { root } from "../support.mjs";

test("the reference pages and benchmark tables are current, and every public name has a description", () => {
  const { status, stderr } = spawnSync(process.execPath, ["tools/docs/generate.mjs", "--check"], {
    cwd: root,
    encoding: "utf8",
  });
  expect(status, stderr).toBe(0);
});
