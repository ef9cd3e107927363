// Runs the unchanged tests of the releases against the current code. See docs/internals/testing.md.
//
//     npm run test:released -- [--quick] [VERSION ...] [PART OF A PATH ...] [-t TITLE] [--maxWorkers N]
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { constants } from "node:os";
import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { ensureBuilt } from "../../../tools/build.mjs";
import { fail, formatDuration, requireNode, root, say } from "../../../tools/support.mjs";
import { Repository } from "../../../tools/test/repository.mjs";
import { RunScope } from "../../../tools/test/run-scope.mjs";
import { binary } from "../../interop/binaries.mjs";
import { installedFromLock } from "../../platforms/downloads.mjs";
import { commits } from "./commits.mjs";
import { judge, reasons, titlePattern } from "./judge.mjs";
import { extractRelease, replaceProduct } from "./release-tree.mjs";
import { quickPaths, selectTests } from "./select-tests.mjs";

const listPath = "test/released/own-tests/expected-failures.yaml";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: "boolean" },
    testNamePattern: { type: "string", short: "t" },
    maxWorkers: { type: "string" },
  },
});
const { quick: isQuick, ...vitestOptions } = values;
const filters = positionals.filter((word) => !Object.hasOwn(commits, word));
const named = positionals.filter((word) => Object.hasOwn(commits, word));
const versions = named.length > 0 ? named : Object.keys(commits).slice(isQuick ? -1 : 0);

requireNode();
ensureBuilt();
const expectedFailures = await readExpectedFailures();
const publicNames = await listPublicNames();

const scope = new RunScope();
process.on("exit", () => scope.close());
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => process.exit(128 + constants.signals[signal]));

const releases = versions.map(prepare);
for (const filter of filters) {
  if (!releases.some(({ files }) => files.some((path) => path.includes(filter))))
    fail(`"${filter}" is neither a release nor part of a selected test's path.`);
}
const totals = { passed: 0, failed: 0, expected: 0 };
for (const release of releases.filter(({ files }) => files.length > 0)) {
  const started = performance.now();
  report(release, await runTests(release), performance.now() - started);
}
console.log(`${totals.passed} passed, ${totals.failed} failed`);
process.exitCode = totals.failed > 0 || totals.passed + totals.expected === 0 ? 1 : 0;

/** @returns {Promise<import("./judge.mjs").ExpectedFailure[]>} */
async function readExpectedFailures() {
  // These packages may have been installed only a moment ago.
  const [{ parse }, { z }] = await Promise.all([import("yaml"), import("zod")]);
  const entry = z.strictObject({
    releases: z.array(z.enum(Object.keys(commits))).min(1),
    reason: z.enum(reasons),
    why: z.string().min(1),
    tests: z.record(z.string(), z.array(z.string().min(1)).min(1)),
    count: z.int().positive().optional(),
    hangs: z.boolean().optional(),
    sometimes: z.boolean().optional(),
  });
  const { data, error } = z
    .array(entry)
    .safeParse(parse(readFileSync(join(root, listPath), "utf8")));
  return data ?? fail(`${listPath} is invalid:\n${z.prettifyError(error)}`);
}

/** Returns the package's exports, and the functions behind the command line and the REST API. */
async function listPublicNames() {
  const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const entries = Object.entries(exports)
    .filter(([name, target]) => target.default && !name.endsWith("/register"))
    .map(([, target]) => import(join(root, target.default)));
  return new Set([
    ...(await Promise.all(entries)).flatMap(Object.keys),
    "runCommandLine",
    "transferRoutes",
  ]);
}

/**
 * Lays out a release's directory. `files` are those of the `selected` tests that this run includes.
 * @param {string} version
 */
function prepare(version) {
  const commit = commits[version];
  if (spawnSync("git", ["cat-file", "-e", commit], { cwd: root }).status !== 0)
    fail(
      `cannot read the tests of ${version}: Git lacks ${commit}. Run \`git fetch --unshallow\`.`,
    );
  const tree = join(realpathSync(scope.folder), version);
  extractRelease(commit, tree);
  const selected = selectTests(new Repository(tree), publicNames);
  replaceProduct(tree, root);
  const files = selected
    .filter((path) => !isQuick || quickPaths.some((start) => path.startsWith(start)))
    .filter((path) => filters.length === 0 || filters.some((filter) => path.includes(filter)));
  const entries = expectedFailures.filter((entry) => entry.releases.includes(version));
  return { version, tree, selected, files, entries };
}

/**
 * @param {ReturnType<typeof prepare>} release
 * @returns {Promise<import("./judge.mjs").Outcome[]>}
 */
async function runTests({ version, tree, files, entries }) {
  say(`running ${files.length} test files of ${version} ...`);
  // The list of expected failures holds for one length and one seed.
  const env = { PORTAL_TEST_LENGTH: "full", PORTAL_TEST_SEED: "1" };
  if (files.some((path) => path.startsWith("test/interop/adapters/"))) {
    env.PORTAL_INTEROP_BIN = dirname(binary("etcd"));
    env.PORTAL_ADAPTER_PACKAGES = installedFromLock(join(tree, "test/interop/adapters"));
  }
  const outcomeFile = join(tree, "outcomes.json");
  process.env.PORTAL_RELEASE_RUN = JSON.stringify({ tree, files, env, outcomeFile });
  const vitest = [process.execPath, join(root, "node_modules/vitest/vitest.mjs"), "run"];
  const options = {
    ...vitestOptions,
    testNamePattern: titlePattern(entries, values.testNamePattern),
    config: join(import.meta.dirname, "vitest.config.mjs"),
  };
  const flags = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
  await scope.run([...vitest, "--configLoader=native", ...flags], tree);
  scope.endProcesses();
  if (!existsSync(outcomeFile)) fail(`Vitest did not finish the tests of ${version} (see above).`);
  const outcomes = JSON.parse(readFileSync(outcomeFile, "utf8"));
  const missing = files.filter((path) => !outcomes.some(({ file }) => file === path));
  const error = "Vitest reported no result for this file.";
  return [
    ...outcomes,
    ...missing.map((file) => ({ file, title: "(setup)", state: "failed", error })),
  ];
}

/**
 * Prints a release's results, and adds them to the totals.
 * @param {ReturnType<typeof prepare>} release
 * @param {import("./judge.mjs").Outcome[]} outcomes
 * @param {number} durationMs
 */
function report({ version, selected, entries }, outcomes, durationMs) {
  const { expected, unexpected, stale } = judge(outcomes, entries, selected);
  for (const { file, title, error } of unexpected)
    console.log(`\nFAIL ${version} ${file} > ${title}\n${error.replace(/^/gm, "  ")}`);
  for (const name of stale)
    console.log(`\nFAIL ${version} ${name}\n  This does not fail as ${listPath} says.`);
  const count = (state) => outcomes.filter((outcome) => outcome.state === state).length;
  const byReason = reasons.map(
    (it) => `${it} ${expected.filter((one) => one.reason === it).length}`,
  );
  say(
    `${version} in ${formatDuration(durationMs)}: ${count("passed")} passed, ` +
      `${count("skipped")} skipped, ${unexpected.length} failed unexpectedly, ` +
      `${expected.length} as expected (${byReason.join(", ")})`,
  );
  totals.passed += count("passed");
  totals.failed += unexpected.length + stale.length;
  totals.expected += expected.length;
}
