// Runs etcd's end-to-end suite, which tests whole clusters through their flags, HTTP endpoints,
// logs and files.
//
// e2e-list.json has an entry for each test. Its `verdict` is "pass", "skipped" or "n/a", and the last
// two have a `reason`. The tests with `isDefault` always run. A long run adds the others that apply.
import { expect, test } from "vitest";
import { isLong } from "../../support/length.ts";
import list from "./e2e-list.json" with { type: "json" };
import { e2ePage } from "./e2e-page.mjs";
import { declareEtcdTests } from "./etcd-suite.mjs";
import { listGoTests } from "./go-test.mjs";

test("e2e-list.json names every test of the suite", () => {
  expect(Object.keys(list).sort()).toEqual(listGoTests("e2e.test").sort());
});

test("the manual's page matches e2e-list.json", async () => {
  await expect(e2ePage(list)).toMatchFileSnapshot("../../../docs/internals/etcd-e2e.md");
});

const isSelected = (name) => (isLong ? list[name].verdict !== "n/a" : list[name].isDefault);
declareEtcdTests("e2e", Object.keys(list).filter(isSelected), {
  // The first two allow etcdctl only 100 ms to start and join a queue. The others start so many
  // processes at once that concurrent tests would miss their deadlines.
  alone: /^Test(CtlV3Elect|CtlV3Lock|TLSClusterOf5.*|CurlV3_MaxStreams.*(Large|_TLS_Medium))$/,
});
