// A Vitest reporter that adds to the built-in summary: the slowest files, the tests that
// passed only when they were retried, and the line of totals that the scripts in .ci add up. It also
// fails a run in which no test passed, for example because of a typo in a title.

const slowFileMs = 30_000;

export default class TotalsReporter {
  onTestRunEnd(modules, unhandledErrors) {
    const slowFiles = modules
      .map((module) => ({ name: module.relativeModuleId, ms: module.diagnostic().duration }))
      .filter(({ ms }) => ms > slowFileMs)
      .sort((a, b) => b.ms - a.ms);
    for (const { name, ms } of slowFiles) console.log(`slow: ${Math.round(ms / 1000)} s ${name}`);

    const tests = (state) => modules.flatMap((module) => [...module.children.allTests(state)]);
    const passed = tests("passed");
    for (const { module, fullName } of passed.filter((test) => test.diagnostic().flaky))
      console.log(`passed on a retry: ${module.relativeModuleId} > ${fullName}`);

    // A file that does not load, or whose hook fails, has no failed test.
    const suites = modules.flatMap((module) => [module, ...module.children.allSuites()]);
    const otherErrors = [...suites.flatMap((suite) => suite.errors()), ...unhandledErrors];
    if (passed.length === 0) process.exitCode = 1;
    const failed = tests("failed");
    const retries = describeRetries([...passed, ...failed]);
    console.log(`${passed.length} passed, ${failed.length + otherErrors.length} failed${retries}`);
  }
}

/**
 * Only the tests of third-party suites may be retried.
 * @type {(tests: import("vitest/node").TestCase[]) => string}
 */
function describeRetries(tests) {
  const eligible = tests.filter(({ options }) => options.retry);
  if (eligible.length === 0) return "";
  const retries = eligible.reduce((sum, test) => sum + test.diagnostic().retryCount, 0);
  return `; retries: ${retries} in ${eligible.length} third-party tests`;
}
