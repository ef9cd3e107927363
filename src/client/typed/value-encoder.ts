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
import { type Base, type Merged, mergeUpdate, type Origins } from "./merge-update.ts";
import {
  at,
  type Difference,
  differences,
  isRecord,
  isSame,
  kindOf,
  leavesOf,
  nameOf,
  type Path,
  prefixesOf,
  show,
} from "./value-tree.ts";

type Encoded<Value> = { readonly text: string; readonly value: Value };
type Settled<Value> = { encoded: Encoded<Value>; unpinned: Difference[] };
type Pinned = { json: unknown; read: unknown; kept?: ReadonlySet<Difference> };
/** The values that an update's function received, for all of its keys. */
type Received = { readonly bases: readonly (Base | undefined)[]; readonly origins: Origins };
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

  /** Encodes `next`, which an update's function returned for the key at `index`. */
  *update(received: Received, index: number, next: unknown): Steps<Encoded<Value>> {
    if (!received.bases.some(Boolean)) return yield* this.put(next);
    try {
      return yield* this.#merge(received, index, next);
    } catch (error) {
      // The stored JSON may be in the way, for example in a former format. The result can replace it
      // if the schema only completes, sorts or shortens it, and then accepts its own output.
      const result = yield* this.#attempt(next);
      if (!result) throw error;
      const changes = differences(next, result.value);
      const isKept = ({ given, read }: Difference) =>
        given === undefined || (Array.isArray(given) && Array.isArray(read) && read.length > 0);
      if (!changes.every(isKept) && !holdsAll(result.value, next)) throw error;
      const draft: unknown = JSON.parse(toJson(next));
      const pins = differences(draft, result.value);
      const { encoded, unpinned } = yield* this.#settle(draft, result.value, pins);
      if (changes.some(({ given }) => given !== undefined) && unpinned.some(hasOneKind))
        throw error;
      return encoded;
    }
  }

  /** Applies the function's changes to the stored JSON, and throws if that has other effects. */
  *#merge({ bases, origins }: Received, index: number, next: unknown): Steps<Encoded<Value>> {
    const own = bases[index];
    // The function may have copied the value of another key.
    const copied = own && isRecord(next) ? own : bases.find((one) => one && isSame(one.read, next));
    const base = own && isSame(own.read, next) ? own : (copied ?? own);
    const isOwn = base === own && isSame(at(own?.read, ["id"]), at(next, ["id"]));
    const merge = mergeUpdate(origins, base ?? { stored: undefined, read: undefined }, next, isOwn);
    const { draft } = merge;
    const value = checkedValue(yield* this.#validate(draft));
    const all = differences(draft, value);
    const surprises = differences(next, value);
    const isEdited = ({ path }: Difference) => isWithin(path, merge.edits);
    const drifted = surprises.filter((one) => !isEdited(one));
    // Only a field that the schema computes may follow an edit. It ignores its input, so the edits
    // settle without it. The other fields of an object that a fallback has replaced do not.
    for (const { path, given } of drifted) {
      const kept = at(draft, path);
      if (isRecord(kept) || (kept !== undefined && !isSame(kept, given)))
        throw refusal(path, wouldChange);
    }
    const hidden = all.filter(({ path, read }) => (read ?? at(next, path)) === undefined);
    if (hidden.length > 0 && surprises.length > 0) {
      // Pins would sort the visible fields of the items, and leave the hidden ones behind.
      const moved = surprises.find(({ given }) => given !== undefined);
      if (moved && holdsAll(value, next)) throw refusal(moved.path, wouldChange);
      // A hidden field, such as a former name, may override an edit or bring a removed field back.
      const bare = (yield* this.#attempt(withPins(draft, hidden)))?.value;
      for (const { path, given, read } of surprises.filter(isEdited)) {
        const isUndone = isSame(read, merge.edits.get(nameOf(path)));
        if (isUndone ? !isSame(read, at(bare, path)) : bare && isSame(given, at(bare, path)))
          throw refusal(path, isIgnored);
      }
    }
    const pins = all.filter((one) => isEdited(one) || isWithin(one.path, merge.borrowed));
    const { encoded, unpinned } = yield* this.#settle(draft, value, pins);
    const unclear = unpinned.filter((one) => hasOneKind(one) && isEdited(one));
    const fresh = unclear.length > 0 ? freshParts(merge, bases) : new Set<string>();
    for (const { path } of unclear) if (!isWithin(path, fresh)) throw refusal(path, isAmbiguous);
    for (const one of unpinned)
      if (one.read === undefined && !isEdited(one)) throw refusal(one.path, isBorrowed);
    if (drifted.length === 0) return encoded;
    const computed = drifted.map((one) => ({ ...one, given: at(draft, one.path) }));
    return (yield* this.#settle(draft, value, [...pins, ...computed])).encoded;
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

  /** Returns the schema's output, or undefined if the schema refuses the value or throws. */
  *#attempt(json: unknown): Steps<{ value: Value } | undefined> {
    try {
      return { value: checkedValue(yield* this.#validate(json)) };
    } catch {
      return undefined;
    }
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
const isBorrowed =
  "may belong to an object that was replaced. Change the object in place, or use put";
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

/** Returns true if `value` has every leaf of `other`, possibly in other items of its arrays. */
function holdsAll(value: unknown, other: unknown): boolean {
  const wanted = leavesOf(other).map(show).sort().reverse();
  for (const leaf of leavesOf(value).map(show).sort()) if (leaf === wanted.at(-1)) wanted.pop();
  return wanted.length === 0;
}

/**
 * Returns the added parts that can only be input. A part that shares a string or the result of a
 * transform with a received value may be a copy, and so may hold output.
 */
function freshParts({ added }: Merged, bases: Received["bases"]): Set<string> {
  const marks = bases.flatMap((base) => [
    ...leavesOf(base?.read).filter(([, leaf]) => typeof leaf === "string"),
    ...leavesOf(differences(base?.stored, base?.read).map(({ read }) => read)),
  ]);
  const known = new Set(marks.map(([, leaf]) => show(leaf)));
  const isFresh = (part: unknown) => leavesOf(part).every(([, leaf]) => !known.has(show(leaf)));
  const copies = new Set(added.filter(([, part]) => !isFresh(part)).map(([path]) => nameOf(path)));
  return new Set(added.filter(([path]) => !isWithin(path, copies)).map(([path]) => nameOf(path)));
}

function hasOneKind({ given, read }: Difference): boolean {
  return kindOf(given) === kindOf(read);
}

function isWithin(path: Path, names: ReadonlySet<string> | ReadonlyMap<string, unknown>): boolean {
  return names.size > 0 && prefixesOf(path).some((one) => names.has(one));
}

function pathOf({ path = [] }: StandardSchemaV1.Issue): Path {
  return Array.from(path, (one) => String(typeof one === "object" ? one.key : one));
}

function refusal(path: Path, problem: string): Error {
  return new Error(`${path.join(".") || "the value"} ${problem}`);
}
