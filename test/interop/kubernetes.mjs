// Runs the storage tests of the Kubernetes API server (k8s.io/apiserver). The tests are unchanged.
// Only the package that starts their servers is replaced, by the one in go/kubernetes/_overlay.
//
//     node test/interop/kubernetes.mjs [--etcd] [--run PATTERN] [--skip PATTERN] [--keep] [PACKAGE ...]
//       --etcd   test the real etcd instead of Portal
//       --run    select tests, as in `go test`, and do not check that all tests ran
//       --skip   omit the matching top-level tests, which must have no subtests
//       --keep   keep the suite's output
//       PACKAGE  cacher, etcd3, factory or registry (default: all)
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { fail, root } from "../../tools/support.mjs";
import { binary } from "./binaries.mjs";
import { listTests, report, runTests, topLevel } from "./etcd-suites/etcd-suite.mjs";

/** The number of tests and subtests in each package, as counted with --etcd. */
const packages = {
  cacher: { tests: 148, subtests: 708 },
  etcd3: { tests: 74, subtests: 261 },
  factory: { tests: 6, subtests: 11 },
  registry: { tests: 53, subtests: 37 },
};
/** Eight subtests skip themselves on any server, because they do not apply to the watch cache. */
const expectedSkips =
  /^TestLists\/.*\/test_List_with_limit_at_resource_version_0(_match=NotOlderThan)?$/;
const limitMs = 15 * 60_000;

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    etcd: { type: "boolean" },
    run: { type: "string" },
    skip: { type: "string" },
    keep: { type: "boolean" },
  },
});
const names = positionals.length > 0 ? positionals : Object.keys(packages);
for (const name of names) {
  if (!Object.hasOwn(packages, name))
    fail(`no such package: ${name}. Choose from ${Object.keys(packages).join(", ")}.`);
}
const server = options.etcd
  ? { name: "etcd", program: binary("etcd") }
  : { name: "Portal", program: join(root, "bin/etcd") };
const work = mkdtempSync(join(tmpdir(), "portal-kubernetes-"));
const prepared = { work, log: join(work, "output.log") };

const results = [];
for (const name of names) results.push(...(await runPackage(name)));
report(results);
if (options.keep || process.exitCode !== 0) {
  console.log(`kubernetes: all output is in ${prepared.log}`);
} else {
  rmSync(work, { recursive: true, force: true });
}

/** Resolves to a package's top-level tests, and a failed test for each flaw of the run itself. */
async function runPackage(name) {
  const servers = [];
  const program = `kubernetes-${name}.test`;
  const selection = [`-test.run=${options.run ?? ""}`, `-test.skip=${options.skip ?? ""}`];
  const found = await runTests(program, selection, {
    prepared,
    env: { TEST_SERVER: server.program, TMPDIR: work },
    limitMs,
    onLine: (line) => servers.push(...(/(?<=: the test server is )\w+$/.exec(line) ?? [])),
  });
  const tests = topLevel(found);
  const counts = describe({ tests: tests.length, subtests: found.length - tests.length });
  console.log(`${name}: ${counts} ran, and started ${servers.length} servers`);
  const flaws = found
    .filter((test) => test.verdict === "SKIP" && !expectedSkips.test(test.name))
    .map((test) => `${test.name} was skipped`);
  if (servers.some((one) => one !== server.name)) flaws.push(`a server was not ${server.name}`);
  if (options.run === undefined) {
    const omitted = options.skip ? listTests(program, prepared, options.skip).length : 0;
    const expected = describe({ ...packages[name], tests: packages[name].tests - omitted });
    if (counts !== expected) flaws.push(`expected ${expected}, but ${counts} ran`);
    if (servers.length === 0) flaws.push(`no test started ${server.name}`);
  }
  const failures = flaws.map((flaw) => ({ verdict: "FAIL", name: flaw, seconds: 0 }));
  return [...tests, ...failures].map((test) => ({ ...test, name: `${name}: ${test.name}` }));
}

function describe({ tests, subtests }) {
  return `${tests} tests and ${subtests} subtests`;
}
