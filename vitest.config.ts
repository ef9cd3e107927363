// Configures every test suite as a Vitest project. See docs/internals/testing.md.
//
// The `node:*` projects need only Node, and run unless `--project` names others. By default, they
// import the sources. A `--mode` from the table below selects files and their length, and runs them on
// the compiled modules, which is several times faster for many files.
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { defineConfig } from "vitest/config";
import { parseCLI } from "vitest/node";
import { patience } from "./src/base/testing/patience.ts";
import { isWindows, withSlashes } from "./tools/platform.mjs";
import { fail, root } from "./tools/support.mjs";
import { startBusyLoops } from "./tools/test/busy-loops.mjs";
import { findSelectionError } from "./tools/test/check-selection.mjs";
import { isForRelease, isolationOf, isTestFile, suites } from "./tools/test/kinds.mjs";
import { LongestFirst } from "./tools/test/longest-first.mjs";
import { posixReason } from "./tools/test/posix-tests.mjs";
import { sourceProject, suiteProject } from "./tools/test/project.mjs";
import { isQuick } from "./tools/test/quick-set.mjs";
import { Repository } from "./tools/test/repository.mjs";

const repository = new Repository(root);
const isUnsupported = (path: string) => isWindows && posixReason(path) !== undefined;
const tests: string[] = repository.files.filter(
  (path: string) => isTestFile(path) && !isUnsupported(path),
);
const hasLength = (path: string) => /^import .*\/length\.ts";$/m.test(repository.read(path));
const takesSeed = (path: string) =>
  /"fast-check"|\bfirstSeed\b|env\.PORTAL_TEST_SEED/.test(repository.read(path));

const modes: Record<string, { files: string[]; length: string }> = {
  quick: { files: tests.filter(isQuick), length: "short" },
  // CI runs `quick` and `rest`, which together cover `all` except the release's files.
  rest: {
    files: tests.filter((path) => !isForRelease(path) && (!isQuick(path) || hasLength(path))),
    length: "full",
  },
  all: { files: tests, length: "full" },
  short: { files: tests, length: "short" },
  long: { files: tests.filter((path) => isForRelease(path) || hasLength(path)), length: "long" },
  random: { files: tests.filter(takesSeed), length: "full" },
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

function compiledProjects(files: string[], mode: string) {
  const isQuiet = mode === "quick";
  const having = (isolation: string) =>
    files.filter((path) => isolationOf(path, repository.read(path)) === isolation);
  return [
    suiteProject("node:shared", {
      include: having("shared"),
      // A long test can leave a heap of a gigabyte, which the next one would keep collecting.
      isolate: mode === "long",
      // Some tests provoke warnings on purpose.
      execArgv: isQuiet ? [...sharedFlags, "--no-warnings"] : sharedFlags,
    }),
    suiteProject("node:isolated", { include: having("isolated") }),
    suiteProject("node:alone", {
      include: having("alone"),
      maxWorkers: 1,
      sequence: { groupOrder: 1 },
    }),
    sourceProject("node:source", {
      include: having("source"),
      globalSetup: "tools/test/build.mjs",
    }),
  ];
}

/** These projects use patterns, so that watch mode finds new files. */
function sourceProjects() {
  const pattern = (kind: string) => `{src,sim,test,tools,bench,examples}/**/*${kind}.test.{ts,mjs}`;
  // An `exclude` here would override the one on the command line.
  const others = [
    // The benchmarks extract other commits, with their tests, into this directory.
    "bench/.cache/**",
    ...suites.map((name: string) => `test/${name}/**`),
    ...repository.files.filter((path: string) => isTestFile(path) && isUnsupported(path)),
  ].map((glob) => `!${glob}`);
  return [
    sourceProject("node:source", {
      include: [pattern(""), `!${pattern(".process")}`, ...others],
      globalSetup: "tools/test/first-build.mjs",
    }),
    sourceProject("node:programs", {
      include: [pattern(".process"), ...others],
      globalSetup: "tools/test/build.mjs",
    }),
  ];
}

async function suiteProjects() {
  const urls = suites.map((name: string) =>
    pathToFileURL(join(root, "test", name, "projects.mjs")),
  );
  return (await Promise.all(urls.map((url: URL) => import(url.href)))).flatMap((it) => it.default);
}

export default defineConfig(async ({ mode }) => {
  const command = parseCLI(["vitest", ...process.argv.slice(2)]);
  const selection = modes[mode];
  if (selection) process.env.PORTAL_TEST_LENGTH = selection.length;
  const namesProjects = command.options.project !== undefined;
  const projects = [
    ...(selection ? compiledProjects(selection.files, mode) : sourceProjects()),
    ...(namesProjects ? await suiteProjects() : []),
  ];
  const files = namesProjects
    ? repository.files.filter((path: string) => /\.test\.\w+$/.test(path))
    : (selection?.files ?? tests);
  const error = findSelectionError(command, {
    modes: Object.keys(modes),
    projects: projects.map(({ test }) => test.name),
    files: files.map((path: string) => withSlashes(join(root, path))),
  });
  if (error) fail(error);
  startBusyLoops();
  return {
    test: {
      projects,
      // Tests spend about half of their time waiting, so use more workers than cores.
      maxWorkers: Math.min(10, availableParallelism() + 2),
      sequence: { sequencer: LongestFirst },
      reporters: [mode === "quick" ? "dot" : "default", "./tools/test/totals-reporter.mjs"],
      teardownTimeout: patience.timeout,
      slowTestThreshold: 3_000,
    },
  };
});
