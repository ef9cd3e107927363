// Checks that the project `deploy:backup-programs` finds the programs that it is meant to test.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "vitest";
import { versions } from "./install-backup-programs.mjs";

const outputOf = (program, ...words) => execFileSync(program, words, { encoding: "utf8" });

test(`restic ${versions.restic} and sqlite3 ${versions.sqlite} come first in PATH`, () => {
  assert.equal(outputOf("restic", "version").split(" ")[1], versions.restic);
  assert.equal(outputOf("sqlite3", "-version").split(" ")[0], versions.sqlite);
});
