// Tests Portal inside test runners: fake timers, open handles, and the manual's example of a fixture.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { useFolder } from "../support/hooks.mjs";
import { commandTimeoutMs, Project } from "./project.mjs";

const node = process.execPath;

const folder = useFolder("test-runners");
let project;

beforeAll(async () => {
  project = new Project(folder, { hasTools: true });
  writeExamples(project);
  await project.start([node, "main.mjs", "crash", "crashed"]).exited;
});

// The tests mostly wait for a lease to expire, so those of a group run together.
describe("test runners", () => {
  test.concurrent("Jest: a member survives fake timers, and leaves no open handle", async () => {
    const options = ["--detectOpenHandles", "--no-cache", `--testTimeout=${commandTimeoutMs}`];
    const files = ["--transform={}", "--testRegex=\\.spec\\.cjs$"];
    const output = await project.run([node, "node_modules/.bin/jest", ...options, ...files]);
    assert.match(output, /Tests: +5 passed/);
    assert.doesNotMatch(output, /open handle|torn down|did not exit/);
  });

  test.concurrent("Vitest: a member survives fake timers", async () => {
    const options = ["--no-cache", "--no-color", `--testTimeout=${commandTimeoutMs}`, ".spec.mjs"];
    const output = await project.run([node, "node_modules/.bin/vitest", "run", ...options]);
    assert.match(output, /Tests +3 passed/);
  });
});

describe.for(["sinon", "node:test"])("%s", (kind) => {
  test.concurrent.for(["before-import", "before-start", "after-start"])(
    "a member survives fake timers (%s)",
    async (moment) =>
      assert.match(await project.run([node, "fake-timers.mjs", kind, moment]), /^done$/m),
  );
});

/** Writes the manual's example for Vitest, and for Jest with the change that the manual names. */
function writeExamples({ folder }) {
  const page = readFileSync(join(root, "docs/store/frameworks.md"), "utf8");
  const [, example] = /^```ts\n(.*?)^```$/ms.exec(page);
  const [, forJest] = /`(const \{ Portal \} = require.*?)`/.exec(page);
  writeFileSync(join(folder, "manual.spec.mjs"), example);
  writeFileSync(join(folder, "manual.spec.cjs"), example.replace(/(^import .*\n)+/m, forJest));
}
