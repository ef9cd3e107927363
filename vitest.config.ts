// Configures the tests that need only Node (see docs/internals/testing.md). By default, Vitest runs
// the sources, with one process per file. `npm test` builds first and passes `--mode=compiled`,
// which is several times faster, unless it runs only a few files.
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { defineConfig } from "vitest/config";
import { patience } from "./src/base/testing/patience.ts";
import { isWindows, withSlashes } from "./tools/platform.mjs";
import { root } from "./tools/support.mjs";
import { compiledModules } from "./tools/test/compiled-modules.mjs";
import { isolationOf, isTestFile } from "./tools/test/kinds.mjs";
import { LongestFirst } from "./tools/test/longest-first.mjs";
import { Repository } from "./tools/test/repository.mjs";

const repository = new Repository(root);
// The runner passes its selection in a file, because a command line on Windows is too short for it.
const { PORTAL_TEST_LIST } = process.env;
const tests = PORTAL_TEST_LIST
  ? readFileSync(PORTAL_TEST_LIST, "utf8").split("\n")
  : repository.files.filter(isTestFile);

const common = {
  pool: "forks",
  setupFiles: ["tools/test/setup.mjs", ...(isWindows ? ["tools/test/skip-posix.mjs"] : [])],
  // Keeps the transformed files between runs.
  experimental: { fsModuleCache: true },
  // The timeouts only catch hangs. A busy machine can be forty times slower than an idle one.
  testTimeout: 600_000,
  hookTimeout: 300_000,
  expect: { poll: patience },
  chaiConfig: { truncateThreshold: 400 },
  server: {
    deps: { external: [new RegExp(`^${withSlashes(join(root, "dist/")).replace(/\W/g, "\\$&")}`)] },
  },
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

function project(name: "shared" | "alone" | "source") {
  return {
    plugins:
      name === "source" ? [] : [compiledModules(JSON.parse(repository.read("package.json")))],
    test: {
      ...common,
      name,
      include: tests.filter((path) => isolationOf(path, repository.read(path)) === name),
      isolate: name !== "shared",
      execArgv: name === "shared" ? sharedFlags : [],
    },
  };
}

export default defineConfig(({ mode }) => ({
  test: {
    // Tests spend about half of their time waiting, so use more workers than cores.
    maxWorkers: Math.min(10, availableParallelism() + 2),
    sequence: { sequencer: LongestFirst },
    teardownTimeout: patience.timeout,
    slowTestThreshold: 3_000,
    ...(mode === "compiled"
      ? { projects: [project("shared"), project("alone"), project("source")] }
      : { ...common, include: tests }),
  },
}));
