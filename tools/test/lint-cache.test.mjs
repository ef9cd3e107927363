import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { pathsToLint, recordLint } from "./lint-cache.mjs";

test("lints the files that changed since the last pass, or all if the settings changed", () => {
  const root = mkdtempSync(join(tmpdir(), "portal-lint-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const among = (files) => pathsToLint({ root, versionedFiles: () => files });
  const before = Date.now();
  for (const name of ["a.ts", "biome.json"]) writeFileSync(join(root, name), "");
  expect(among(["a.ts", "biome.json"])).toEqual(["."]);

  recordLint({ root }, before);
  expect(among(["a.ts", "deleted.ts"])).toEqual(["a.ts"]);
  expect(among(["a.ts", "biome.json"])).toEqual(["."]);

  recordLint({ root }, Date.now() + 60_000);
  expect(among(["a.ts", "biome.json"])).toEqual([]);
  expect(among(undefined), "without git").toEqual(["."]);
});
