// Chooses the JSON that a typed view stores. A read is always `schema(stored JSON)`.
//
// Invariants: a stored value reads back the same every time, and an update changes only what its
// function changed. A write that cannot meet them throws.
//
// A Standard Schema is opaque and has no inverse, so the encoder experiments. It "pins" each part of
// the output by storing it in place of the input, and keeps the pins that read back unchanged. That
// fixes generated defaults and fallbacks, and leaves the input in place where a transform would
// apply twice. Storing the output in a wrapper would be simpler, but other clients could not read it.
//
// The methods are generators that yield the schema's results, so that one implementation serves both
// kinds of schema. A put with a synchronous schema must not wait, or later calls would overtake it.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { isThenable, toJson } from "../../base/encoding/strict-json.ts";
import { validValue } from "../../base/options/check-message.ts";
import { Status } from "../../base/status.ts";
import { type Base, mergeUpdate } from "./merge-update.ts";
import {
  at,
  type Difference,
  differences,
  isRecord,
  isSame,
  kindOf,
  type Path,
} from "./value-tree.ts";

type Encoded<Value> = { readonly text: string; readonly value: Value };
type Settled<Value> = { encoded: Encoded<Value>; unpinned: Difference[] };
type Pinned = { json: unknown; read: unknown; kept?: ReadonlySet<Difference> };
export type Steps<Result> = Generator<unknown, Result, never>;

export class ValueEncoder<Value> {
  /** The schemas that have given the same recent time before and after a tick of the clock. */
  static readonly #ignoresClock = new WeakSet<object>();
  readonly #schema: StandardSchemaV1<unknown, Value>;

  constructor(schema: StandardSchemaV1<unknown, Value>) {
    this.#schema = schema;
  }

  /** Encodes a value that replaces the key's content. */
  *put(input: unknown): Steps<Encoded<Value>> {
    const draft: unknown = JSON.parse(toJson(input));
    const value = checkedValue(yield* this.#validate(draft));
    return (yield* this.#settle(draft, value, differences(draft, value))).encoded;
  }

  /**
   * Returns the base for an update whose function will receive `value`. It pins the defaults in
   * `value`, and shares no object with it, because the function may mutate its argument.
   */
  *base(stored: unknown, value: Value): Steps<Base> {
    const defaults = differences(stored, value).filter(({ given }) => given === undefined);
    const { json, read } = yield* this.#pin(stored, value, defaults);
    return { stored: json, read };
  }

  /** Encodes `next`, which an update's function computed from the output of `base`. */
  *update(base: Base, next: unknown): Steps<Encoded<Value>> {
    const edits = new Map<string, unknown>();
    const draft = mergeUpdate(base, next, (path, former) => edits.set(nameOf(path), former));
    const value = checkedValue(yield* this.#validate(draft));
    const all = differences(draft, value);
    const edited = new Set(
      all.filter(({ path }) => prefixesOf(path).some((one) => edits.has(one))),
    );
    const drifted = all.filter((one) => !edited.has(one) && !isSame(at(next, one.path), one.read));
    // Only a field that the schema computes may follow an edit. It ignores its input, so the edits
    // settle without it. The other fields of an object that a fallback has replaced do not.
    const { encoded, unpinned } = yield* this.#settle(draft, value, [...edited]);
    for (const { path, given, read } of unpinned)
      if (kindOf(given) === kindOf(read)) throw refusal(path, isAmbiguous);
    for (const { path, given } of drifted)
      if (isRecord(given) || (given !== undefined && !isSame(given, at(next, path))))
        throw refusal(path, wouldChange);
    // A schema that renames fields ignores an edit under the new name, and reads the old one.
    const hiding = new Set(
      all.flatMap(({ path, read }) => (read === undefined ? parentOf(path) : [])),
    );
    for (const { path, given, read } of edited) {
      const isUndone =
        given !== undefined && read !== undefined && isSame(read, edits.get(nameOf(path)));
      if (isUndone && hiding.has(parentOf(path))) throw refusal(path, isIgnored);
    }
    return drifted.length === 0
      ? encoded
      : (yield* this.#settle(draft, value, [...edited, ...drifted])).encoded;
  }

  /** Pins what it can, and throws unless the result reads back as `value`. */
  *#settle(draft: unknown, value: Value, pins: readonly Difference[]): Steps<Settled<Value>> {
    const proven = ValueEncoder.#ignoresClock;
    const needsTick = !proven.has(this.#schema) && pins.some(({ read }) => holdsRecentTime(read));
    // Two reads within one millisecond would hide a schema that reads the clock. This blocks once
    // for each schema, because waiting asynchronously would change the order of writes.
    if (needsTick) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    const { json, read, kept } = yield* this.#pin(draft, value, pins);
    const unpinned = pins.filter((pin) => !kept?.has(pin));
    // A default that is the current time in seconds or days would survive the tick.
    const unstable =
      differences(value, read)[0] ??
      unpinned.find((pin) => pin.given === undefined && holdsRecentTime(pin.read));
    if (unstable) throw refusal(unstable.path, isUnstable);
    if (needsTick) proven.add(this.#schema);
    return { encoded: { text: toJson(json), value }, unpinned };
  }

  /** Tries all pins at once and drops those that fail, so that a large value needs few rounds. */
  *#pin(draft: unknown, value: Value, pins: readonly Difference[]): Steps<Pinned> {
    for (let kept = pins.filter(({ read }) => hasJson(read)); kept.length > 0; ) {
      const json = withPins(draft, kept);
      let failed: Path[] = [];
      try {
        const result = yield* this.#validate(json);
        if (!result.issues && isSame(value, result.value))
          return { json, read: result.value, kept: new Set(kept) };
        failed =
          result.issues?.map(pathOf) ??
          differences(value, checkedValue(result)).map(({ path }) => path);
      } catch {
        // A transform may throw when it is given its own output.
      }
      const blamed = new Set(failed.flatMap(prefixesOf));
      const others = kept.filter(({ path }) => !blamed.has(nameOf(path)));
      // A union or an exception names no field. The defaults are then the last pins to go.
      const defaults = kept.filter(({ given }) => given === undefined);
      kept = [others, defaults].find(({ length }) => length < kept.length) ?? [];
    }
    return { json: draft, read: checkedValue(yield* this.#validate(draft)) };
  }

  /** Validates a fresh copy of the JSON, because a schema may mutate or return its input. */
  *#validate(value: unknown): Steps<StandardSchemaV1.Result<Value>> {
    return yield this.#schema["~standard"].validate(JSON.parse(toJson(value)));
  }
}

const usePut = "Write the whole value with put, or convert it outside the schema";
const isAmbiguous = `has a transform, so its new value could be input or output. ${usePut}`;
const wouldChange = `would change, although the function did not change it. ${usePut}`;
const isIgnored = `would keep its former value, because the schema ignores the change. ${usePut}`;
const isUnstable =
  "could read back differently. Make the schema accept its own output as JSON, as z.coerce.date() does";
const yearMs = 365 * 24 * 60 * 60 * 1000;

/** Runs the steps of an encoder. The result is a promise only if the schema is asynchronous. */
export function run<Result>(steps: Steps<Result>, step = steps.next()): Result | Promise<Result> {
  if (step.done) return step.value;
  const resume = (result: unknown) => run(steps, steps.next(result as never));
  if (!isThenable(step.value)) return resume(step.value);
  return Promise.resolve(step.value).then(resume, (error) => run(steps, steps.throw(error)));
}

export function checkedValue<Value>(result: StandardSchemaV1.Result<Value>): Value {
  return validValue(result, Status.INVALID_ARGUMENT, "its JSON does not fit the schema");
}

function withPins(draft: unknown, pins: readonly Difference[]): unknown {
  const root = { json: JSON.parse(toJson(draft)) };
  for (const { path, read: value } of pins) {
    const parents = ["json", ...path];
    const name = parents.pop() as string;
    Reflect.defineProperty(Object(at(root, parents)), name, { value, enumerable: true });
  }
  return root.json;
}

function hasJson(value: unknown): boolean {
  try {
    return Boolean(toJson([value]));
  } catch {
    return false;
  }
}

/** Returns true if the value holds a Date, an ISO date or a Unix time within a year of now. */
function holdsRecentTime(value: unknown): boolean {
  if (isRecord(value) || Array.isArray(value)) return Object.values(value).some(holdsRecentTime);
  const text = String(value instanceof Date ? value.getTime() : value);
  return [Number(text), Number(text) * 1000, Date.parse(text)].some(
    (ms) => Math.abs(ms - Date.now()) < yearMs,
  );
}

function nameOf(path: Path): string {
  return JSON.stringify(path);
}

function prefixesOf(path: Path): string[] {
  return [nameOf(path), ...path.map((_, length) => nameOf(path.slice(0, length)))];
}

function parentOf(path: Path): string {
  return nameOf(path.slice(0, -1));
}

function pathOf({ path = [] }: StandardSchemaV1.Issue): Path {
  return Array.from(path, (one) => String(typeof one === "object" ? one.key : one));
}

function refusal(path: Path, problem: string): Error {
  return new Error(`${path.join(".") || "the value"} ${problem}`);
}
