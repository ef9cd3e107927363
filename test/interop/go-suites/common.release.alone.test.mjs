// Runs etcd's `tests/common` suite, which drives a cluster with the real etcdctl. It uses one
// member without TLS, and three members with client and peer TLS.
import { expect, test } from "vitest";
import names from "./common-list.json" with { type: "json" };
import { declareEtcdTests } from "./etcd-suite.mjs";
import { listGoTests } from "./go-test.mjs";

test("common-list.json names every test of the suite", () => {
  expect(names).toEqual(listGoTests("common.test"));
});

declareEtcdTests("common", names, {
  // This test sleeps for half of its deadline of 14 seconds.
  alone: /^TestMemberRemove$/,
  env: { E2E_TEST_MINIMAL: "true" },
});
