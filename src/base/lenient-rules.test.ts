import { expect, onTestFinished, test, vi } from "vitest";
import { LenientRules } from "./lenient-rules.ts";
import { Kind } from "./option-rules.ts";

const rules = new LenientRules<Record<string, unknown>>(
  "a call",
  { timeoutMs: Kind.timeout, key: Kind.text },
  { timeout: "give timeoutMs" },
);

test("digits stand for a number where one is wanted", () => {
  expect(rules.read({ timeoutMs: "50", key: "7" })).toEqual({ timeoutMs: 50, key: "7" });
});

test("what can not work is refused by name", () => {
  expect(() => rules.read({ timeoutMs: "5s" })).toThrow("timeoutMs of a call must be a number");
  expect(() => rules.read({ timeout: 5 })).toThrow("give timeoutMs");
  expect(() => rules.read(Promise.resolve({}) as never)).toThrow("await");
});

test("an unknown name is told once", () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  for (const key of ["a", "b"]) expect(rules.read({ key, colour: "red" })).toEqual({ key });
  expect(warn.mock.calls).toEqual([[expect.stringContaining('"colour" is not an option')]]);
});
