import { expect, test } from "vitest";
import { judge, titlePattern } from "./judge.mjs";

const files = ["a.test.ts", "b.test.ts"];
const outcome = (state, title = "put > stores", file = files[0]) => ({ file, title, state });
const entry = (more) => ({ reason: "internals", tests: { "a.test.ts": ["stores"] }, ...more });

test("an entry excuses only its titles in its file", () => {
  const others = [outcome("failed", "(setup)"), outcome("failed", "put > stores", files[1])];
  expect(judge([outcome("failed"), ...others], [entry()], files)).toEqual({
    expected: [{ ...outcome("failed"), reason: "internals" }],
    unexpected: others,
    stale: [],
  });
});

test.each([
  ["its test passes", [outcome("passed")], files],
  ["no test has its title", [outcome("failed", "get")], files],
  ["the release has no such file", [], []],
])("an entry is stale if %s", (_, outcomes, selected) => {
  expect(judge(outcomes, [entry()], selected).stale).toEqual(["a.test.ts > stores"]);
});

test.each([
  ["its file did not run", [], {}],
  ["its test was skipped", [outcome("skipped")], {}],
  ["its test fails only sometimes", [outcome("passed")], { sometimes: true }],
])("an entry is not stale if %s", (_, outcomes, more) => {
  expect(judge(outcomes, [entry(more)], files).stale).toEqual([]);
});

test("a family is stale if it grows or shrinks", () => {
  const family = entry({ tests: { "a.test.ts": ["*"] }, count: 2 });
  const staleWith = (count) => judge(Array(count).fill(outcome("failed")), [family], files).stale;
  expect([1, 2, 3].map(staleWith)).toEqual([["a.test.ts > *"], [], ["a.test.ts > *"]]);
});

test("only the tests that hang are skipped", () => {
  const entries = [entry(), entry({ hangs: true, tests: { "a.test.ts": ["put > waits (1)"] } })];
  const titles = ["put stores", "put waits (1)", "get reads"];
  const selected = (wanted) => titles.filter((title) => title.match(titlePattern(entries, wanted)));
  expect(selected()).toEqual(["put stores", "get reads"]);
  expect(selected("put")).toEqual(["put stores"]);
});
