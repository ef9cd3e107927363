// Runs etcd's robustness suite unmodified. Clients load clusters of one and three members while the
// suite kills, partitions, slows down and replaces members, or triggers failpoints. It then
// validates every response against the members' WALs.
//
//     node test/interop/robustness.mjs [--etcd] [--run PATTERN] [--count N] [--keep] [--verbose]
//       --etcd     test the real etcd, and skip the tests that need failpoints
//       --count N  repeat the tests, which choose their traffic and faults at random
//       --keep     keep the suite's output and reports
//
// The suite uses fixed ports from 12381 upwards. Where permitted, it runs in its own network
// namespace to avoid port conflicts.
import { join } from "node:path";
import { parseArgs } from "node:util";
import { binary } from "./binaries.mjs";
import { leaves, prepareFolder, report, runTests } from "./etcd-suites/etcd-suite.mjs";

/** Maximum number of reruns of a test whose result is inconclusive. */
const maxReruns = 4;
const { values: options } = parseArgs({
  options: {
    etcd: { type: "boolean", default: false },
    run: { type: "string", default: "." },
    count: { type: "string", default: "1" },
    keep: { type: "boolean", default: false },
    verbose: { type: "boolean", default: false },
  },
});
const endMs = performance.now() + Number(options.count) * 14 * 60_000;
/** Matches the tests that set a named failpoint. A normal build of etcd has no failpoints. */
const needsFailpoints = "Issue(14370|14685|17529|17780|19179|18089)";

/**
 * Matches failures that are inconclusive:
 *
 * - The linearizability check did not finish within five minutes.
 * - The machine was too slow for the minimum request rate.
 * - The machine was too slow to make a partitioned member fall behind by a snapshot.
 */
const inconclusiveLine =
  /linearization: (Timeout|DeadlineExceeded)|for test results to be reliable|failed triggering failpoint, err: context deadline exceeded/;
/**
 * Matches another inconclusive failure. For its report, the suite copies a running member's
 * directory, in which tables can be deleted at any time.
 */
const copyFailedLine = /main_test\.go:\d+: \w+ member\/tables\/\S+: no such file or directory/;
/** Matches a real validation failure, which takes precedence over any inconclusive one. */
const violationLine =
  /(assumptions|linearization|watch|serializable): Failure|mismatch|nodes should be the same/;

const prepared = prepareFolder(
  "robustness",
  options.etcd ? binary("etcd-with-endpoint") : undefined,
);
const tests = await runUntilConclusive();
report(tests, { showPassed: options.verbose });
if (options.keep || tests.some(({ verdict }) => verdict === "FAIL")) {
  console.log(`robustness: the suite's own output is in ${prepared.log}`);
} else {
  prepared.remove();
}

/** Runs the suite, and reruns the failed tests only if all of their failures are inconclusive. */
async function runUntilConclusive() {
  let { found, inconclusive } = await runSuite(options.run);
  for (let again = 0; again < maxReruns; again += 1) {
    const failed = leaves(found.filter(({ verdict }) => verdict === "FAIL"));
    if (failed.length === 0 || failed.some(({ name }) => !inconclusive.has(name))) break;
    inconclusive = new Set();
    for (const test of failed) {
      console.log(`robustness: ${test.name} is inconclusive; rerunning it with a new history`);
      const next = await runSuite(patternOf(test.name));
      const bad = leaves(next.found).filter(({ verdict }) => verdict === "FAIL");
      test.verdict = bad.length === 0 && next.found.length > 0 ? "PASS" : "FAIL";
      if (bad.length > 0 && bad.every(({ name }) => next.inconclusive.has(name))) {
        inconclusive.add(test.name);
      }
    }
    for (const parent of found) {
      const below = leaves(found.filter(({ name }) => name.startsWith(`${parent.name}/`)));
      if (parent.verdict !== "FAIL" || below.length === 0) continue;
      if (below.every(({ verdict }) => verdict !== "FAIL")) parent.verdict = "PASS";
    }
  }
  return found;
}

/**
 * Returns a pattern that reruns a test. It omits the last part of the name, which is the randomly
 * chosen fault.
 */
function patternOf(name) {
  const parts = name.split("/");
  return (parts.length > 2 ? parts.slice(0, -1) : parts).map((part) => `^${part}$`).join("/");
}

/**
 * Runs the matching tests. Returns every test and subtest with its verdict, and the names of the
 * inconclusive ones.
 */
async function runSuite(pattern) {
  const args = [`-test.count=${options.count}`, `-test.run=${pattern}`];
  if (options.etcd) args.push(`-test.skip=/${needsFailpoints}`);
  const inconclusive = new Set();
  const violations = new Set();
  let running = "";
  const found = await runTests("robustness.test", args, {
    prepared,
    env: { RESULTS_DIR: join(prepared.folder, "results") },
    limitMs: endMs - performance.now(),
    onLine: (line) => {
      running = /^=== (?:RUN|NAME|CONT) +(\S+)/.exec(line)?.[1] ?? running;
      if (inconclusiveLine.test(line) || copyFailedLine.test(line)) inconclusive.add(running);
      if (violationLine.test(line)) violations.add(running);
    },
  });
  for (const name of violations) inconclusive.delete(name);
  return { found, inconclusive };
}
