import { expect, onTestFinished, test, vi } from "vitest";
import { insteadOf, Kind, OptionRules } from "./option-rules.ts";

const rules = new OptionRules<Record<string, unknown>>(
  "a call",
  { timeoutMs: Kind.timeout, key: Kind.text },
  { timeout: insteadOf("timeoutMs") },
);

test("converts a numeric string only where a number is expected", () => {
  expect(rules.read({ timeoutMs: "50", key: "7" })).toEqual({ timeoutMs: 50, key: "7" });
});

test("rejects unusable options and names them", () => {
  expect(() => rules.read({ timeoutMs: "5s" })).toThrow("timeoutMs of a call must be a number");
  expect(() => rules.read({ timeout: 5 })).toThrow("use timeoutMs");
  expect(() => rules.read(Promise.resolve({}) as never)).toThrow("await");
});

test("warns once about an unknown name", () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  for (const key of ["a", "b"]) expect(rules.read({ key, colour: "red" })).toEqual({ key });
  expect(warn.mock.calls).toEqual([[expect.stringContaining('"colour" is not an option')]]);
});

test("tolerates another library's option name if the right one is also set or the value is falsy", () => {
  expect(rules.read({ timeout: 5, timeoutMs: 5 })).toEqual({ timeoutMs: 5 });
  expect(rules.read({ timeout: false })).toEqual({});
});

test("reads inherited options", () => {
  const options = Object.assign(Object.create({ key: "a" }), { timeoutMs: "5" });
  expect(rules.read(options)).toEqual({ timeoutMs: 5, key: "a" });
});
