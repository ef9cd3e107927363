// A Vitest reporter that prints one line for each file, and saves all outcomes when the run ends.
// It prints no errors, because only the caller knows which ones are expected.
import { writeFileSync } from "node:fs";
import { relative } from "node:path";

/**
 * @typedef {object} Outcome
 * @property {string} file
 * @property {string} title The full title of a test. Other errors have a label in parentheses.
 * @property {"passed" | "failed" | "skipped"} state
 * @property {string} [error]
 */

export class OutcomeReporter {
  #outcomeFile;
  #tree;

  /** @param {string} outcomeFile */
  constructor(outcomeFile) {
    this.#outcomeFile = outcomeFile;
  }

  /** @param {import("vitest/node").Vitest} vitest */
  onInit(vitest) {
    this.#tree = vitest.config.root;
  }

  /** @param {import("vitest/node").TestModule} module */
  onTestModuleEnd(module) {
    const seconds = Math.round(module.diagnostic().duration / 1000);
    console.log(`${String(seconds).padStart(4)} s ${module.relativeModuleId}`);
  }

  /**
   * @param {import("vitest/node").TestModule[]} modules
   * @param {import("vitest").SerializedError[]} unhandledErrors
   */
  onTestRunEnd(modules, unhandledErrors) {
    const unhandled = unhandledErrors.map((error) => {
      const file = relative(this.#tree, error.VITEST_TEST_PATH ?? this.#tree);
      return failure(file, "(unhandled error)", [error]);
    });
    writeFileSync(
      this.#outcomeFile,
      JSON.stringify([...modules.flatMap(outcomesOf), ...unhandled]),
    );
  }
}

/**
 * @param {import("vitest/node").TestModule} module
 * @returns {Outcome[]}
 */
function outcomesOf(module) {
  const file = module.relativeModuleId;
  const tests = [...module.children.allTests()].map((test) => {
    const { state, errors = [{ message: "The test did not finish." }] } = test.result();
    if (state === "passed" || state === "skipped") return { file, title: test.fullName, state };
    return failure(file, test.fullName, errors);
  });
  // A file that does not load, or whose hook fails, has no failed test.
  const suites = [module, ...module.children.allSuites()]
    .filter((suite) => suite.errors().length > 0)
    .map((suite) => failure(file, `${suite.fullName ?? ""} (setup)`.trim(), suite.errors()));
  return [...tests, ...suites];
}

/**
 * @param {string} file
 * @param {string} title
 * @param {import("vitest").SerializedError[]} errors
 * @returns {Outcome}
 */
function failure(file, title, [{ message, diff, stacks = [] }]) {
  const frames = stacks.slice(0, 4).map((frame) => `at ${frame.file}:${frame.line}`);
  const error = [message, diff, ...frames].filter(Boolean).join("\n");
  return { file, title, state: "failed", error };
}
