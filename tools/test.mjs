// The runner behind `npm test` and its variants. It installs and builds whatever is missing, checks
// the sources and runs the tests that need only Node. Its last line has the totals, even after an
// interruption. See docs/internals/testing.md.

import { constants } from "node:os";
import { ensureBuilt } from "./build.mjs";
import { isWindows } from "./platform.mjs";
import { fail, formatDuration, requireNode, root, say } from "./support.mjs";
import { runChecks } from "./test/checks.mjs";
import { makePlan, UsageError, usage } from "./test/plan.mjs";
import { withoutPosixTests } from "./test/posix-tests.mjs";
import { Repository } from "./test/repository.mjs";
import { RunScope } from "./test/run-scope.mjs";
import { runVitest } from "./test/run-vitest.mjs";
import { Tally } from "./test/tally.mjs";

requireNode();
const started = performance.now();
const plan = planOrExit(process.argv.slice(2));
if (plan.isListing) console.log(plan.files.join("\n"));
else await runPlan();

function planOrExit(words) {
  if (words.includes("--help")) {
    console.log(usage);
    process.exit(0);
  }
  try {
    const whole = makePlan(words, new Repository(root));
    return isWindows ? { ...whole, ...withoutPosixTests(whole.files) } : whole;
  } catch (error) {
    if (error instanceof UsageError) fail(error.message);
    throw error;
  }
}

async function runPlan() {
  ensureBuilt();
  const scope = new RunScope();
  const tally = new Tally(plan.files);
  let interruption;
  process.on("exit", () => scope.close());
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(signal, () => {
      interruption ??= signal;
      scope.endProcesses();
    });
  }
  say(`${plan.title}\n        ${plan.length} length, on Node ${process.versions.node}`);
  for (const note of plan.notes ?? []) say(note);
  if (plan.files.length === 0) fail("none of the selected tests can run on this system.");
  await Promise.all([runChecks(plan.checks, scope, tally), runVitest(plan, scope, tally)]);

  const { lines, passed, failed } = tally.summary({ isInterrupted: interruption !== undefined });
  for (const line of lines) say(line);
  const elapsed = formatDuration(performance.now() - started);
  if (interruption) say(`interrupted by ${interruption} after ${elapsed}`);
  else say(failed === 0 ? `all good in ${elapsed}` : `something failed, after ${elapsed}`);
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = interruption ? 128 + constants.signals[interruption] : Math.min(failed, 1);
}
