// Checks that no real client fares worse on Portal than on etcd while one thing is wrong in a cluster
// of three. docs/reference/clients-under-faults.md has the method and the results.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { root } from "../../../tools/support.mjs";
import { prepareLoopDisks } from "../../support/loop-disk.mjs";
import { faults } from "./faults.mjs";
import { observeBoth } from "./observe.mjs";
import { writeResults } from "./results-page.mjs";
import { findDisadvantages, isStalled } from "./verdict.mjs";

const reportsFolder = join(root, "test/interop/.cache/side-by-side");
const results = {};

test.for(Object.keys(faults))("no client fares worse than on etcd: %s", async (name, { skip }) => {
  const skipReason = prepareLoopDisks();
  skip(skipReason !== undefined, skipReason);
  const pairs = await observeBoth(faults[name]);
  results[name] = pairs;
  mkdirSync(reportsFolder, { recursive: true });
  writeFileSync(join(reportsFolder, `${name.replace(/\W+/g, "-")}.json`), JSON.stringify(pairs));
  expect(pairs.flatMap(findDisadvantages)).toEqual([]);
  if (name !== "None") return;
  // A driver that fails on both servers would pass every comparison.
  for (const { etcd } of pairs) {
    expect(etcd.failures, etcd.client).toEqual({});
    expect(isStalled(etcd), etcd.client).toBe(false);
  }
});

afterAll(() => {
  if (process.env.PORTAL_TEST_WRITE_PAGE) writeResults(results);
});
