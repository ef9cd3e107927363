// Runs test files against substituted modules. One Vitest instance serves all trials, so each test
// file is transformed once. Each trial gets a new process, so no state passes between mutants.
import { join } from "node:path";
import { BaseSequencer, createVitest } from "vitest/node";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";
import { compiledModules } from "../test/compiled-modules.mjs";

export async function openTrials(manifest, temporaryFolder) {
  const options = {
    root,
    config: false,
    watch: false,
    pool: "forks",
    maxWorkers: 1,
    isolate: false,
    bail: 1,
    reporters: [{}],
    sequence: { sequencer: GivenOrder },
    setupFiles: [join(root, "tools/mutation/setup.mjs")],
    env: { PORTAL_TEST_LENGTH: "short", TMPDIR: temporaryFolder, NODE_EXTRA_CA_CERTS: "" },
    // The limit on a file's cost replaces the timeouts, which a busy machine could exceed.
    testTimeout: 0,
    hookTimeout: 0,
    expect: { poll: { timeout: 3_600_000, interval: 10 } },
    server: { deps: { external: [/\/dist\/(?:src|sim)\//] } },
  };
  const vitest = await createVitest("test", options, { plugins: [compiledModules(manifest)] });
  await vitest.standalone();
  return {
    run: (replacements, tests) => runTrial(vitest, replacements, tests),
    close: () => vitest.close(),
  };
}

/**
 * Runs the `tests`, each a `{ path, maxCostMs }`, up to the first one that does not pass.
 * `replacements` maps module URLs to their text. Returns a result for each file that ran. Its
 * outcome is "passed", "failed", or "stopped" if the process exceeded its limit or crashed.
 */
async function runTrial(vitest, replacements, tests) {
  const files = tests.map(({ path }) => withSlashes(join(root, path)));
  const maxCostsMs = Object.fromEntries(files.map((file, at) => [file, tests[at].maxCostMs]));
  const project = vitest.getRootProject();
  project.provide("trial", { replacements, maxCostsMs });
  vitest.state.filesMap.clear();
  const { testModules, unhandledErrors } = await vitest.runTestSpecifications(
    files.map((file) => project.createSpecification(file)),
  );
  const results = [];
  for (const file of files) {
    const module = testModules.find(({ moduleId }) => moduleId === file);
    const unhandled = unhandledErrors.find((error) => error.VITEST_TEST_PATH === file);
    results.push(resultOf(module, unhandled));
    if (results.at(-1).outcome !== "passed") break;
  }
  return results;
}

function resultOf(module, unhandled) {
  const [failed] = module?.children.allTests("failed") ?? [];
  if (failed || unhandled || module?.state() === "failed") {
    const reason = failed?.fullName ?? (unhandled ?? module.errors()[0])?.message;
    return { outcome: "failed", reason };
  }
  if (module?.state() === "passed") return { outcome: "passed", ...module.meta() };
  return { outcome: "stopped", reason: "the process hung or crashed" };
}

class GivenOrder extends BaseSequencer {
  async sort(files) {
    return files;
  }
}
