// Programs written for earlier releases must still compile, run and print their recorded output.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { patienceMs, releases } from "./releases.mjs";
import { compilePrograms, runPrograms } from "./run-programs.mjs";

const recorded = releases().flatMap(({ number: release, folder }) =>
  JSON.parse(readFileSync(join(folder, "programs/runs.json"), "utf8")).map(({ run, prints }) => ({
    release,
    folder,
    run,
    prints,
    title: run.join(", "),
  })),
);

let compilerErrors;
beforeAll(async () => {
  compilerErrors = await compilePrograms();
}, patienceMs);

test("TypeScript programs of all releases compile against the current types", () => {
  expect(compilerErrors, "fix the types, not the programs, which stand for users' code").toBe("");
});

test.each(recorded)(
  "programs of release $release print their recorded output: $title",
  { timeout: patienceMs },
  async ({ folder, run, prints }) => {
    expect(await runPrograms(join(folder, "programs"), run)).toEqual(prints);
  },
);
