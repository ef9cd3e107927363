// Runs the storage tests of the Kubernetes API server (k8s.io/apiserver). The tests are unchanged.
// Only the package that starts their servers is replaced, by the one in ../go/kubernetes/_overlay.
//
// kubernetes-list.json maps the tests of each package to their numbers of subtests. Those in
// `withoutServer` are unit tests of Kubernetes' own code, and say nothing about Portal.
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { root } from "../../../tools/support.mjs";
import { binary } from "../binaries.mjs";
import { createTestFolder, isOnEtcd, listGoTests, patternOf, runGoTests } from "./go-test.mjs";
import packages from "./kubernetes-list.json" with { type: "json" };
import { hasNetworkNamespaces } from "./network-namespace.mjs";

/** Eight subtests skip themselves on any server, because they do not apply to the watch cache. */
const expectedSkips =
  /^TestLists\/.*\/test_List_with_limit_at_resource_version_0(_match=NotOlderThan)?$/;
/** This test allows a server that has just started only 100 ms for each compaction cycle. */
const alone = /^TestCompact$/;
/**
 * The watch cache records in a global variable that its server supports progress requests. Its tests
 * assume that an earlier test has set the variable, so this short one runs in each of their processes.
 */
const primers = { cacher: "TestCreateWithKeyExist" };
const serverName = isOnEtcd ? "etcd" : "Portal";
const canOverlap = hasNetworkNamespaces();

describe.each(Object.keys(packages))("%s", (packageName) => {
  const { withServer, withoutServer } = packages[packageName];
  const program = `kubernetes-${packageName}.test`;

  test("kubernetes-list.json names every test of the package", () => {
    const names = Object.keys({ ...withServer, ...withoutServer });
    expect(names.sort()).toEqual(listGoTests(program).sort());
  });

  for (const [title, tests, servers] of [
    ["with a server", withServer, [serverName]],
    ["without a server", withoutServer, []],
  ]) {
    describe(title, () => {
      for (const [name, subtests] of Object.entries(tests)) {
        test(name, { concurrent: canOverlap && !alone.test(name) }, async (context) => {
          const found = await runTest(context, program, name, primers[packageName]);
          context.expect(found).toEqual({ subtests, servers, unexpectedSkips: [] });
        });
      }
    });
  }
});

/** Throws unless the test passes. Resolves to what it ran, and to the kinds of server it started. */
async function runTest(context, program, name, primer = name) {
  const run = await runGoTests(program, [`-test.run=${patternOf(primer)}|${patternOf(name)}`], {
    folder: createTestFolder(context),
    env: { TEST_SERVER: isOnEtcd ? binary("etcd") : join(root, "bin/etcd") },
  });
  run.assertVerdict(name);
  const subtests = [...run.verdicts].filter(([subtest]) => subtest.startsWith(`${name}/`));
  const servers = run
    .linesOf(name)
    .flatMap((line) => /(?<=: the test server is )\w+$/.exec(line) ?? []);
  return {
    subtests: subtests.length,
    servers: [...new Set(servers)],
    unexpectedSkips: subtests
      .filter(([subtest, verdict]) => verdict === "SKIP" && !expectedSkips.test(subtest))
      .map(([subtest]) => subtest),
  };
}
