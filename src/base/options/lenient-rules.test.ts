import { expect, onTestFinished, test, vi } from "vitest";
import { insteadOf, LenientRules } from "./lenient-rules.ts";
import { Kind } from "./option-rules.ts";

const rules = new LenientRules<Record<string, unknown>>(
  "a call",
  { timeoutMs: Kind.timeout, key: Kind.text },
  { timeout: insteadOf("timeoutMs") },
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

test("a name from elsewhere is no trap beside the right one, or when it asks for nothing", () => {
  expect(rules.read({ timeout: 5, timeoutMs: 5 })).toEqual({ timeoutMs: 5 });
  expect(rules.read({ timeout: false })).toEqual({});
});

test("inherited options count", () => {
  const options = Object.assign(Object.create({ key: "a" }), { timeoutMs: "5" });
  expect(rules.read(options)).toEqual({ timeoutMs: 5, key: "a" });
});
