import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { hint, Kind, OptionRules } from "./option-rules.ts";

const retry = new OptionRules("retry", { attempts: Kind.count });
const rules = new OptionRules(
  "a call",
  { timeoutMs: Kind.timeout, signal: Kind.signal, retry },
  { deadline: hint("use timeoutMs") },
);

class HandedOn {
  readonly signal = new AbortController().signal;
  readonly peer = "a:1";
}

test.each([
  undefined,
  {},
  { timeoutMs: Number.POSITIVE_INFINITY },
  { signal: null, other: undefined },
  new HandedOn(),
])("accepts %o", (options) => {
  expect(rules.findError(options)).toBeUndefined();
});

test.each([
  [{ timeout: 1 }, '"timeout" is not an option of a call; did you mean timeoutMs?'],
  [{ deadline: 1 }, "; use timeoutMs"],
  [{ constructor: 1 }, "; the options are timeoutMs, signal, retry"],
  [runInNewContext("({ other: 1 })"), '"other" is not'],
  [{ timeoutMs: "1000" }, "timeoutMs of a call must be a number of milliseconds, not a string"],
  [{ timeoutMs: Number.NaN }, "not NaN"],
  [{ signal: new AbortController() }, "must be an AbortSignal, not an AbortController"],
  [{ retry: { attempts: 1.5 } }, "attempts of retry must be a whole number"],
  [new AbortController().signal, "not an AbortSignal"],
  [Promise.resolve({}), "is an await missing?"],
  [1000, "must be an object"],
])("rejects %o", (options, text) => {
  expect(() => rules.check(options)).toThrow(text);
});
