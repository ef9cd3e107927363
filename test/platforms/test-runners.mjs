// The test-runner part: fake timers, open handles, and the manual's example of a fixture.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";
import { checkTimeoutMs, lockedPackages, Project } from "./project.mjs";

const node = process.execPath;

export const download = () => lockedPackages("project");

export async function run({ checks, folder }) {
  const project = new Project(folder, { hasTools: true });
  const check = (name, body) => checks.check(name, body, checkTimeoutMs);
  writeExamples(project);
  await project.start([node, "main.mjs", "crash", "crashed"]).exited;
  // The tests mostly wait for a lease to expire, so they run together.
  await Promise.all([
    check("Jest: a member survives fake timers, and leaves no open handle", async () => {
      const options = ["--detectOpenHandles", "--no-cache", `--testTimeout=${checkTimeoutMs}`];
      const files = ["--transform={}", "--testRegex=\\.spec\\.cjs$"];
      const output = await project.run([node, "node_modules/.bin/jest", ...options, ...files]);
      assert.match(output, /Tests: +5 passed/);
      assert.doesNotMatch(output, /open handle|torn down|did not exit/);
    }),
    check("Vitest: a member survives fake timers", async () => {
      const options = ["--no-cache", "--no-color", `--testTimeout=${checkTimeoutMs}`, ".spec.mjs"];
      const output = await project.run([node, "node_modules/.bin/vitest", "run", ...options]);
      assert.match(output, /Tests +3 passed/);
    }),
  ]);
  for (const kind of ["sinon", "node:test"]) {
    await Promise.all(
      ["before-import", "before-start", "after-start"].map((moment) =>
        check(`${kind}: a member survives fake timers (${moment})`, async () =>
          assert.match(await project.run([node, "fake-timers.mjs", kind, moment]), /^done$/m),
        ),
      ),
    );
  }
}

/** Writes the manual's example for Vitest, and for Jest with the change that the manual names. */
function writeExamples({ folder }) {
  const page = readFileSync(join(root, "docs/store/frameworks.md"), "utf8");
  const [, example] = /^```ts\n(.*?)^```$/ms.exec(page);
  const [, forJest] = /`(const \{ Portal \} = require.*?)`/.exec(page);
  writeFileSync(join(folder, "manual.spec.mjs"), example);
  writeFileSync(join(folder, "manual.spec.cjs"), example.replace(/(^import .*\n)+/m, forJest));
}
