// Implements the command line that common.mjs and e2e.mjs share.
import { parseArgs } from "node:util";
import { binary } from "../binaries.mjs";
import {
  listTests,
  partOf,
  patternOf,
  prepareFolder,
  report,
  runTests,
  topLevel,
} from "./etcd-suite.mjs";

const flags = {
  etcd: { type: "boolean", default: false },
  run: { type: "string" },
  skip: { type: "string" },
  part: { type: "string" },
  count: { type: "string", default: "1" },
  limit: { type: "string" },
  keep: { type: "boolean", default: false },
  verbose: { type: "boolean", default: false },
};

/**
 * Time limit per test, because some of etcd's tests hang instead of failing. TestAuthority starts
 * etcdctl 2,000 times and needs minutes.
 */
const testLimitMinutes = 8;

/**
 * Parses the command line and runs the suite. Resolves to the top-level tests and the options.
 * Without --run, `choose(names, options)` selects the tests. `moreFlags` defines flags specific to
 * the suite.
 */
export async function runSuiteCommand(suite, { env = {}, limitMinutes, choose, moreFlags = {} }) {
  const { values: options } = parseArgs({ options: { ...flags, ...moreFlags } });
  const prepared = prepareFolder(suite, options.etcd ? binary("etcd") : undefined);
  const program = `${suite}.test`;
  const end = performance.now() + Number(options.limit ?? limitMinutes) * 60_000;
  const run = (pattern) => {
    const args = [`-test.run=${pattern}`, `-test.count=${options.count}`];
    if (options.skip !== undefined) args.push(`-test.skip=${options.skip}`);
    return runTests(program, args, {
      prepared,
      // The suites start etcdctl thousands of times. With a larger heap goal, it exits before its
      // first garbage collection, which saves a quarter of its CPU time.
      env: { GOGC: "400", ...env, ...(options.verbose ? { EXPECT_DEBUG: "1" } : {}) },
      limitMs: end - performance.now(),
      testLimitMs: testLimitMinutes * 60_000,
      endsOnFailure: true,
      onLine: options.verbose ? (line) => console.log(line) : undefined,
    });
  };
  let tests = [];
  if (options.run?.includes("/")) {
    tests = topLevel(await run(options.run));
  } else {
    let names = listTests(program, prepared, options.run, options.skip);
    if (options.run === undefined) names = choose?.(names, options) ?? names;
    if (options.part !== undefined) names = partOf(names, options.part);
    tests = await runEach(names, run);
  }
  report(tests, { showPassed: true });
  if (options.keep || process.exitCode !== 0) {
    console.log(`${suite}: all output is in ${prepared.log}`);
  } else {
    prepared.remove();
  }
  return { tests, options };
}

/**
 * Runs the named tests. After a failure, the remaining tests run in a new process, because a failed
 * test's leftovers can make others fail or skip. Each failed test is retried alone at the end,
 * because many of etcd's tests are sensitive to machine load.
 */
async function runEach(names, run) {
  const tests = [];
  for (let left = names; left.length > 0; ) {
    const found = attributeLateFailures(topLevel(await run(patternOf(left))));
    tests.push(...found);
    // Print a failure immediately, so that it is visible even if the retry passes.
    for (const { verdict, name, lines } of found) {
      if (verdict === "FAIL")
        console.log([`${name} failed on the first attempt:`, ...lines].join("\n    "));
    }
    const next = left.filter((name) => !found.some((test) => test.name === name));
    if (next.length === left.length) break;
    left = next;
  }
  for (const [at, { verdict, name, isInconclusive }] of tests.entries()) {
    if ((verdict !== "FAIL" && !isInconclusive) || !names.includes(name)) continue;
    const again = topLevel(await run(patternOf([name]))).find((test) => test.name === name);
    if (isInconclusive && again !== undefined) tests[at] = again;
    else if (again?.verdict === "PASS") tests[at] = { ...again, note: "on the second attempt" };
  }
  return tests;
}

/**
 * A subtest that misses its deadline leaves a goroutine behind, whose next assertion makes the test
 * program panic before it prints a verdict. Returns `tests` with such a panic as that test's failure.
 */
function attributeLateFailures(tests) {
  return tests.map((test) => {
    const name = /^panic: (?:Fail|Log) in goroutine after (\w+)/.exec(test.name)?.[1];
    const lacksVerdict = name !== undefined && !tests.some((other) => other.name === name);
    return lacksVerdict ? { ...test, name } : test;
  });
}
