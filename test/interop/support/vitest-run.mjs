// Reruns tests of `npm test` with a third-party component, such as a real etcd, in place of
// Portal's. Environment variables select the component.
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ensureBuilt } from "../../../tools/build.mjs";
import { root, run } from "../../../tools/support.mjs";

/**
 * Runs vitest with its output visible, and resolves to the counts. A run without a failed test
 * counts as one failure if its exit status is not 0 or if it selected no tests.
 */
export async function runTests(name, paths, env) {
  ensureBuilt();
  const folder = mkdtempSync(join(tmpdir(), "interop-tests-"));
  const file = join(folder, "result.json");
  try {
    const vitest = join(root, "node_modules/vitest/vitest.mjs");
    const reporters = ["--reporter=default", "--reporter=json", `--outputFile.json=${file}`];
    // Run one file at a time, because the files share one server and other suites share the
    // machine.
    const args = [vitest, "run", "--mode=all", "--maxWorkers=1", ...reporters, ...paths];
    const { status } = await run(process.execPath, args, { env: { ...process.env, ...env } });
    const { numPassedTests: passed, numFailedTests } = JSON.parse(readFileSync(file, "utf8"));
    const failed = numFailedTests || (status === 0 && passed > 0 ? 0 : 1);
    console.log(`${name}: ${passed} passed, ${failed} failed`);
    return { passed, failed };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Prints the total counts in the interop suites' format, and exits. */
export function finish(counts) {
  const sum = (name) => counts.reduce((total, one) => total + one[name], 0);
  console.log(`${sum("passed")} passed, ${sum("failed")} failed`);
  process.exit(sum("failed") === 0 ? 0 : 1);
}
