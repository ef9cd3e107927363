import { expect, test } from "vitest";
import { findSelectionError } from "./check-selection.mjs";

const known = {
  modes: ["quick"],
  projects: ["interop", "interop:alone"],
  files: ["/portal/src/store/mvcc/store.test.ts"],
};

test.each([
  [[], {}],
  [["MVCC", "./src/store", "/portal/src", "store.test.ts:12"], { mode: "quick" }],
  [[], { project: ["interop", "interop:*", "!deploy"], changed: true }],
])("accepts the filters %j with the options %j", (filter, options) => {
  expect(findSelectionError({ filter, options }, known)).toBeUndefined();
});

test.each([
  [["mvcc", "mvvc"], {}, '"mvvc" in its path'],
  [[], { mode: "quik" }, 'no mode "quik"'],
  [[], { project: ["interop", "interp*"] }, 'no project matches "interp*"'],
  [[], { mode: "quick", changed: true }, "without a mode"],
])("refuses the filters %j with the options %j", (filter, options, message) => {
  expect(findSelectionError({ filter, options }, known)).toContain(message);
});
