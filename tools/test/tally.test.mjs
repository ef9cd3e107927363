import { expect, test } from "vitest";
import { Tally } from "./tally.mjs";

const passed = { type: "passed" };
const ended = { type: "ended", file: "a" };
const exited = (status) => ({ type: "exited", status });

test.each([
  ["all is well", [passed, ended, exited(0)], 0],
  ["a check fails", [{ type: "failed", name: "tidy" }, passed, ended, exited(0)], 1],
  ["vitest ends badly", [passed, ended, exited(1)], 1],
  ["a file does not run", [passed, exited(0)], 1],
  ["every test is skipped", [{ type: "skipped" }, ended, exited(0)], 1],
])("counts the failures when %s", (_, events, failed) => {
  const tally = new Tally(["a"]);
  for (const event of events) tally.add(event);
  expect(tally.summary({ isInterrupted: false }).failed).toBe(failed);
});
