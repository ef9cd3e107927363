// Configures every test suite as a Vitest project. See docs/internals/testing.md.
//
// The `node:*` projects need only Node, and run unless `--project` names others. By default, they
// import the sources. A `--mode` from the table below selects files and their length, and runs them on
// the compiled modules, which is several times faster for many files.
import { existsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { defineConfig } from "vitest/config";
import { patience } from "./src/base/testing/patience.ts";
import { isWindows } from "./tools/platform.mjs";
import { root } from "./tools/support.mjs";
import { isolationOf, isTestFile, kindOf, suites } from "./tools/test/kinds.mjs";
import { LongestFirst } from "./tools/test/longest-first.mjs";
import { posixReason } from "./tools/test/posix-tests.mjs";
import { sourceProject, suiteProject } from "./tools/test/project.mjs";
import { isQuick } from "./tools/test/quick-set.mjs";
import { Repository } from "./tools/test/repository.mjs";

const repository = new Repository(root);
const tests: string[] = repository.files.filter(
  (path: string) => isTestFile(path) && !(isWindows && posixReason(path)),
);
const hasLength = (path: string) => /^import .*\/length\.ts";$/m.test(repository.read(path));

const modes: Record<string, { files: string[]; length: string }> = {
  quick: { files: tests.filter(isQuick), length: "short" },
  // CI runs `quick` and `rest`, which together cover `all`.
  rest: { files: tests.filter((path) => !isQuick(path) || hasLength(path)), length: "full" },
  all: { files: tests, length: "full" },
  short: { files: tests, length: "short" },
  long: { files: tests.filter(hasLength), length: "long" },
};

/**
 * A shared process runs much code for a short time each, and V8 spends a third of it on compiling
 * and on collecting garbage. These flags save 12 % of its CPU time.
 */
const sharedFlags = [
  "--no-turbo-inlining",
  "--no-flush-bytecode",
  "--single-threaded-gc",
  "--initial-old-space-size=1024",
  "--min-semi-space-size=64",
  "--max-semi-space-size=64",
];

function compiledProjects(files: string[], isQuiet: boolean) {
  const having = (isolation: string) =>
    files.filter((path) => isolationOf(path, repository.read(path)) === isolation);
  return [
    suiteProject("node:shared", {
      include: having("shared"),
      isolate: false,
      // Some tests provoke warnings on purpose.
      execArgv: isQuiet ? [...sharedFlags, "--no-warnings"] : sharedFlags,
    }),
    suiteProject("node:alone", { include: having("alone") }),
    sourceProject("node:source", {
      include: having("source"),
      globalSetup: "tools/test/build.mjs",
    }),
  ];
}

function sourceProjects() {
  return [
    sourceProject("node:source", {
      include: tests.filter((path) => kindOf(path) !== "process"),
      globalSetup: "tools/test/first-build.mjs",
    }),
    sourceProject("node:programs", {
      include: tests.filter((path) => kindOf(path) === "process"),
      globalSetup: "tools/test/build.mjs",
    }),
  ];
}

const suiteFiles = suites.map((name: string) => join(root, "test", name, "projects.mjs"));

export default defineConfig(async ({ mode }) => {
  const selection = modes[mode];
  const isQuiet = mode === "quick";
  if (selection) process.env.PORTAL_TEST_LENGTH = selection.length;
  const namesProjects = process.argv.some((word) => word.startsWith("--project"));
  const others = [];
  for (const file of namesProjects ? suiteFiles.filter(existsSync) : [])
    others.push(...(await import(pathToFileURL(file).href)).default);
  return {
    test: {
      projects: [
        ...(selection ? compiledProjects(selection.files, isQuiet) : sourceProjects()),
        ...others,
      ],
      // Tests spend about half of their time waiting, so use more workers than cores.
      maxWorkers: Math.min(10, availableParallelism() + 2),
      sequence: { sequencer: LongestFirst },
      reporters: [isQuiet ? "dot" : "default", "./tools/test/totals-reporter.mjs"],
      teardownTimeout: patience.timeout,
      slowTestThreshold: 3_000,
    },
  };
});
