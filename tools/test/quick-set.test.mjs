import { expect, test } from "vitest";
import { root } from "../support.mjs";
import { isTestFile } from "./kinds.mjs";
import { longTests } from "./longest-first.mjs";
import { quickSet } from "./quick-set.mjs";
import { Repository } from "./repository.mjs";

const { files } = new Repository(root);
const unmatched = (starts, tests) =>
  starts.filter((start) => !tests.some((path) => path.startsWith(start)));

test("every entry of the quick set matches a test, so that a move cannot drop a promise", () => {
  expect(unmatched(quickSet, files.filter(isTestFile))).toEqual([]);
});

test("every entry of the start order matches a file", () => {
  expect(unmatched(longTests, files)).toEqual([]);
});
