// The settings that all Vitest projects share. Node itself loads this file for the suites' projects, so
// it cannot import TypeScript.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { patienceMs } from "../../test/support/until.mjs";
import { isWindows, withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";
import { compiledModules } from "./compiled-modules.mjs";

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const distFolder = new RegExp(`^${withSlashes(join(root, "dist/")).replace(/\W/g, "\\$&")}`);

/**
 * Vitest 4.1 cannot format the stack of an error in a cached global setup, and prints its own TypeError
 * instead of the message. Global setups run in the environment `__vitest__`.
 */
const uncachedSetups = {
  name: "uncached-setups",
  configureVitest({ experimental_defineCacheKeyGenerator: defineKey }) {
    defineKey(({ environment }) => (environment.name === "__vitest__" ? false : undefined));
  },
};

/**
 * Returns a project whose tests import the compiled modules. It builds them before its own
 * `globalSetup` runs. `options` are Vitest's test options.
 */
export function suiteProject(name, { globalSetup = [], ...options }) {
  const setups = ["tools/test/build.mjs", globalSetup].flat();
  const { plugins, test } = sourceProject(name, { ...options, globalSetup: setups });
  return { plugins: [...plugins, compiledModules(manifest)], test };
}

/** Returns a project whose tests import the sources. */
export function sourceProject(name, options) {
  return {
    plugins: [uncachedSetups],
    test: {
      name,
      pool: "forks",
      setupFiles: ["tools/test/setup.mjs", ...(isWindows ? ["tools/test/skip-posix.mjs"] : [])],
      // Keeps the transformed files between runs.
      experimental: { fsModuleCache: true },
      // The timeouts only catch hangs. A busy machine can be forty times slower than an idle one.
      // At the long length, a single test can need five minutes of CPU time.
      testTimeout: process.env.PORTAL_TEST_LENGTH === "long" ? 3_600_000 : 600_000,
      hookTimeout: 300_000,
      expect: { poll: { timeout: patienceMs, interval: 10 } },
      chaiConfig: { truncateThreshold: 400 },
      // Loading extra CA certificates adds 50 ms to every start of Node. A project whose tests
      // download packages overrides this with `env: {}`.
      env: { NODE_EXTRA_CA_CERTS: "" },
      server: { deps: { external: [distFolder] } },
      ...options,
    },
  };
}
