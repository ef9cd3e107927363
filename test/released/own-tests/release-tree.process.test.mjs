import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { buildSync } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { replaceProduct } from "./release-tree.mjs";

test("a released module exports the current values, wherever they have moved", () => {
  const released = { "src/client/kv.ts": ["kept", "moved", "removed"] };
  const current = {
    "src/client/kv.ts": ["kept"],
    "src/cli/put.ts": ["moved"],
    "src/client/put.ts": ["kept", "moved"],
  };
  expect(exportsOf(released, current)).toEqual({
    kept: "current src/client/kv.ts",
    moved: "current src/client/put.ts",
  });
});

test("a released helper stays only if one of its exports is gone", () => {
  const path = "src/testing/fake.ts";
  expect(exportsOf({ [path]: ["a"] }, { [path]: ["a"] }).a).toBe(`current ${path}`);
  expect(exportsOf({ [path]: ["a", "b"] }, { [path]: ["a"] }).a).toBe(`released ${path}`);
});

/** Replaces the product, and loads the first released module. Each value names its origin. */
function exportsOf(released, current) {
  const folder = mkdtempSync(join(tmpdir(), "portal-release-tree-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [side, modules] of Object.entries({ released, current })) {
    for (const [path, names] of Object.entries(modules)) {
      const lines = names.map((name) => `export const ${name} = "${side} ${path}";`);
      mkdirSync(dirname(join(folder, side, path)), { recursive: true });
      writeFileSync(join(folder, side, path), lines.join("\n"));
    }
  }
  mkdirSync(join(folder, "current/src/wire/generated"), { recursive: true });
  replaceProduct(join(folder, "released"), join(folder, "current"));
  const entryPoints = [join(folder, "released", Object.keys(released)[0])];
  const { outputFiles } = buildSync({ entryPoints, bundle: true, write: false, globalName: "all" });
  return { ...new Function(`${outputFiles[0].text}; return all;`)() };
}
