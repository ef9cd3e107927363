// The runner behind `npm test` and its variants. It installs and builds whatever is missing, checks
// the sources and runs the tests that need only Node. Its last line has the totals, even after an
// interruption. See docs/internals/testing.md.

import { constants } from "node:os";
import { changedSinceBuild, ensureBuilt } from "./build.mjs";
import { isWindows } from "./platform.mjs";
import { ensureInstalled, fail, formatDuration, requireNode, root, say } from "./support.mjs";
import { runChecks } from "./test/checks.mjs";
import { makePlan, UsageError, usage } from "./test/plan.mjs";
import { withoutPosixTests } from "./test/posix-tests.mjs";
import { needsBuild } from "./test/reach.mjs";
import { Repository } from "./test/repository.mjs";
import { RunScope } from "./test/run-scope.mjs";
import { runVitest } from "./test/run-vitest.mjs";
import { Tally } from "./test/tally.mjs";
import { watchTests } from "./test/watch.mjs";

/** Above this many test files, a build takes less time than loading the sources for each. */
const maxUnbuiltFiles = 12;

requireNode();
const started = performance.now();
const repository = new Repository(root);
const plan = planOrExit(process.argv.slice(2));
if (plan.isListing) console.log(plan.files.join("\n"));
else if (plan.isWatching) watchTests(process.argv.slice(2));
else await runPlan();

function planOrExit(words) {
  if (words.includes("--help")) {
    console.log(usage);
    process.exit(0);
  }
  try {
    const whole = makePlan(words, repository);
    return isWindows ? { ...whole, ...withoutPosixTests(whole.files) } : whole;
  } catch (error) {
    if (error instanceof UsageError) fail(error.message);
    throw error;
  }
}

/** Builds unless the tests are quicker without it, and returns the mode for vitest.config.ts. */
function prepare() {
  ensureInstalled();
  const changed = changedSinceBuild();
  const isSmall = changed?.length > 0 && plan.files.length <= maxUnbuiltFiles;
  if (isSmall && !needsBuild(plan.files, changed, repository)) return "source";
  ensureBuilt();
  return "compiled";
}

async function runPlan() {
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
  const mode = prepare();
  say(`${plan.title}\n        ${plan.length} length, on Node ${process.versions.node}`);
  for (const note of plan.notes ?? []) say(note);
  if (plan.files.length === 0) fail("none of the selected tests can run on this system.");
  await Promise.all([
    runChecks(plan.checks, repository, scope, tally),
    runVitest({ ...plan, mode }, scope, tally),
  ]);

  const { lines, passed, failed } = tally.summary({ isInterrupted: interruption !== undefined });
  for (const line of lines) say(line);
  const elapsed = formatDuration(performance.now() - started);
  if (interruption) say(`interrupted by ${interruption} after ${elapsed}`);
  else say(failed === 0 ? `all good in ${elapsed}` : `something failed, after ${elapsed}`);
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = interruption ? 128 + constants.signals[interruption] : Math.min(failed, 1);
}
