// Runs the tests of etcd's programs common, e2e and robustness against bin/etcd or the real etcd.
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "vitest";
import { root } from "../../../tools/support.mjs";
import { binary } from "../binaries.mjs";
import { goModuleFolder } from "../go.mjs";
import { createTestFolder, isOnEtcd, patternOf, runGoTests } from "./go-test.mjs";
import { hasNetworkNamespaces } from "./network-namespace.mjs";

/**
 * Declares one test for each of these top-level tests. Those that match `alone` need the whole machine,
 * and the others run concurrently.
 *
 * A failed test is retried once, because many of etcd's tests count the start of a cluster against a
 * short deadline.
 */
export function declareEtcdTests(suite, names, { alone, env }) {
  const declare = (name) =>
    test(name, { retry: 1 }, async (context) => {
      const run = await runEtcdTests(context, suite, [`-test.run=${patternOf(name)}`], {
        // The tests start etcdctl thousands of times. With a larger heap goal, it exits before its
        // first garbage collection, which saves a quarter of its CPU time.
        env: { GOGC: "400", ...env },
      });
      run.assertVerdict(name, ["PASS", "SKIP"]);
      context.skip(run.verdicts.get(name) === "SKIP", "the Go test skipped itself");
    });
  describe("concurrently", { concurrent: hasNetworkNamespaces() }, () => {
    for (const name of names) if (!alone.test(name)) declare(name);
  });
  describe("alone", () => {
    for (const name of names) if (alone.test(name)) declare(name);
  });
}

/**
 * Runs a suite's program in a directory that resembles etcd's repository, and resolves to a
 * `GoTestRun`. `etcd` names the binary that replaces Portal if the suites run on etcd.
 */
export function runEtcdTests(context, suite, args, { env, etcd = "etcd" }) {
  context.onTestFinished(reportRetry);
  const folder = createTestFolder(context);
  const programs = join(folder, "programs");
  // Some tests create files in their working directory, and Go's module cache is read-only.
  const cwd = join(folder, "tests", suite);
  for (const path of [programs, cwd]) mkdirSync(path, { recursive: true });
  const links = {
    "programs/etcd": isOnEtcd ? binary(etcd) : join(root, "bin/etcd"),
    "programs/etcdctl": binary("etcdctl"),
    "programs/etcdutl": binary("etcdutl"),
    ...fixtureLinks(),
  };
  for (const [path, target] of Object.entries(links)) symlinkSync(target, join(folder, path));
  return runGoTests(`${suite}.test`, [...args, `-bin-dir=${programs}`], {
    folder,
    cwd,
    env: { RESULTS_DIR: join(folder, "results"), ...env },
  });
}

/** Vitest's default reporter shows neither the errors of earlier attempts nor every retry. */
function reportRetry({ task: { name, result } }) {
  if (result.state !== "pass" || !result.retryCount) return;
  const failures = result.errors.map(({ message }) => message).join("\n");
  console.warn(`${name} passed only on attempt ${result.retryCount + 1}:\n${failures}`);
}

/** Caches the result of `fixtureLinks`, which runs Go twice. */
let fixtures;

function fixtureLinks() {
  const sample = "etcd.conf.yml.sample";
  fixtures ??= {
    "tests/fixtures": join(goModuleFolder("go.etcd.io/etcd/tests/v3", "etcd-tests"), "fixtures"),
    // One test reads this file from the root of etcd's repository, outside the tests module.
    [sample]: join(goModuleFolder("go.etcd.io/etcd/v3", "benchmark"), sample),
  };
  return fixtures;
}
