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
// The same experiment keeps the data that a schema hides. If a write has to replace the stored JSON,
// the encoder puts back each hidden part that leaves the output unchanged.
//
// The methods are generators that yield the schema's results, so that one implementation serves both
// kinds of schema. A put with a synchronous schema must not wait, or later calls would overtake it.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { isThenable, toJson } from "../../base/encoding/strict-json.ts";
import { validValue } from "../../base/options/check-message.ts";
import { Status } from "../../base/status.ts";
import { parseJson, toText } from "../bytes.ts";
import { type Merged, mergeUpdate, resembles } from "./merge-update.ts";
import {
  type Base,
  conversionsOf,
  hasSameId,
  isAligned,
  isHiding,
  type Origins,
  partOf,
} from "./origins.ts";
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

export interface Written {
  readonly text: string;
  /** A position at which the write drops hidden data that the application may have meant to keep. */
  readonly dropped?: Path | undefined;
}

export type Encoded<Value> = Written & { readonly value: Value };
type Decoded<Value> = { value: Value; isPartial: boolean; base?: Base };
type Settled<Value> = { encoded: Encoded<Value>; unpinned: Difference[] };
type Restored = Written & { lost: Difference[] };
type Pinned = { json: unknown; read: unknown; kept?: ReadonlySet<Difference> };
/** The values that an update's function received, for all of its keys. */
type Received = { readonly bases: readonly (Base | undefined)[]; readonly origins: Origins };
export type Steps<Result> = Generator<unknown, Result, never>;

export class ValueEncoder<Value> {
  /** The schemas that have given the same recent time before and after a tick of the clock. */
  static readonly #ignoresClock = new WeakSet<object>();
  readonly #schema: StandardSchemaV1<unknown, Value>;
  /** Whether the schema changed its own output, when it first converted a stored value. */
  #hasTransform: boolean | undefined;

  constructor(schema: StandardSchemaV1<unknown, Value>) {
    this.#schema = schema;
  }

  /**
   * Returns the schema's output, and whether that lacks some of the stored data. In that case, or with
   * `needsBase`, it also returns the base. The base pins the defaults in the output, and shares no
   * object with it, because the application may mutate it.
   */
  *read(bytes: Uint8Array, needsBase: boolean): Steps<Decoded<Value>> {
    const value = checkedValue<Value>(yield this.#schema["~standard"].validate(parseJson(bytes)));
    const stored = parseJson(bytes);
    const conversions = conversionsOf({ stored, read: value });
    let isPartial = conversions.some(isHiding);
    if (!isPartial && conversions.length > 0) {
      this.#hasTransform ??= !isSame(value, (yield* this.#attempt(value))?.value);
      isPartial = !this.#hasTransform;
    }
    if (!needsBase && !(isPartial && hasJson(stored))) return { value, isPartial };
    const defaults = differences(stored, value).filter(({ given }) => given === undefined);
    // The fields of a fallback do not belong in the data that it stands for.
    const fallbacks = yield* this.#fallbacksAround(stored, value, defaults);
    const pins = defaults.filter(({ path }) => !isWithin(path, fallbacks));
    const { json, read } = yield* this.#pin(stored, value, pins);
    return { value, isPartial, base: { stored: json, read, text: toText(bytes) } };
  }

  /** Encodes a value that replaces the key's content. */
  *put(input: unknown): Steps<Encoded<Value>> {
    const draft: unknown = JSON.parse(toJson(input));
    const value = checkedValue(yield* this.#validate(draft));
    return (yield* this.#settle(draft, value, differences(draft, value))).encoded;
  }

  /** Adds to the put `fresh` the hidden data of the objects that `input` came from, or of `own`. */
  *putCopy(fresh: Encoded<Value>, input: unknown, own: Base, origins: Origins): Steps<Written> {
    const isOwn = origins.has(input) || Array.isArray(input) || resembles(own.read, input);
    const merge = mergeUpdate(origins, own, input, isOwn, false);
    yield* this.#followRenames(merge, input);
    const { text, dropped } = yield* this.#keepHidden(fresh, merge, input);
    const isUnrelated = !isOwn && hasSameId(own.read, input) && conversionsOf(own).some(isHiding);
    return { text, dropped: isUnrelated ? [] : dropped };
  }

  /** Encodes `next`, which an update's function returned for the key at `index`. */
  *update({ bases, origins }: Received, index: number, next: unknown): Steps<Encoded<Value>> {
    if (!bases.some(Boolean)) return yield* this.put(next);
    const own = bases[index];
    // The function may have copied the value of another key.
    const copied = own && isRecord(next) ? own : bases.find((one) => one && isSame(one.read, next));
    const base = (own && isSame(own.read, next) ? own : (copied ?? own)) ?? missing;
    const isOwn = base === own && hasSameId(own.read, next);
    const merge = mergeUpdate(origins, base, next, isOwn, origins.has(next));
    yield* this.#followRenames(merge, next);
    try {
      return { ...(yield* this.#merge(merge, bases, next)), dropped: merge.doubt };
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
      const { text, dropped, lost } = yield* this.#keepHidden(encoded, merge, next);
      const fallbacks = yield* this.#fallbacksAround(base.stored, base.read, lost);
      const overwritten = lost.find(({ path }) => isWithin(path, fallbacks));
      if (overwritten) throw refusal(overwritten.path.slice(0, -1), isFallback);
      return { ...encoded, text, dropped };
    }
  }

  /**
   * Copies each edit to the hidden field from which the schema derives the edited one. The version
   * that uses the former name then sees the edit, and that field cannot undo it.
   */
  *#followRenames({ draft, edits }: Merged, next: unknown): Steps<void> {
    const isRenamed = new Map<string, boolean>();
    for (const { path, given, read } of edits.size > 0 ? differences(next, draft) : []) {
      const parent = at(draft, path.slice(0, -1)) as Record<string, unknown>;
      for (const name of given === undefined ? Object.keys(parent) : []) {
        const current = path.with(-1, name);
        if (!isSame(edits.get(nameOf(current)), read)) continue;
        const pair = nameOf([name, ...path.slice(-1)]);
        if (!isRenamed.has(pair)) isRenamed.set(pair, yield* this.#derives(draft, current, path));
        if (isRenamed.get(pair)) parent[path.at(-1) as string] = parent[name];
      }
    }
  }

  /** Returns true if the output at `current` follows the input at `former` when it has no input. */
  *#derives(draft: unknown, current: Path, former: Path): Steps<boolean> {
    if (!hasJson(draft)) return false;
    const json = withPins(draft, [{ path: current, read: undefined }]);
    const before = yield* this.#attempt(json);
    const after = yield* this.#attempt(
      withPins(json, [{ path: former, read: at(draft, current) }]),
    );
    const follows = (result: typeof before) =>
      isSame(at(result?.value, current), at(draft, former));
    return after !== undefined && follows(before) && !follows(after);
  }

  /** Puts the hidden data of a merge back into an encoded value, as far as its output stays the same. */
  *#keepHidden({ text, value }: Encoded<Value>, merge: Merged, next: unknown): Steps<Restored> {
    const hidden = differences(next, merge.draft).filter(
      ({ path, read }) => read !== undefined && !isWithin(path, merge.borrowed),
    );
    // The positions in `next` do not apply to a list that the schema has sorted or filtered.
    const moved = new Set(unalignedIn({ stored: next, read: value }).map(nameOf));
    const pins = hidden.filter(({ path }) => !isWithin(path.slice(0, -1), moved));
    let { json, kept = new Set() } = yield* this.#pin(JSON.parse(text), value, pins);
    // A field of a former format makes another field fail, so the rest are tried by name.
    const names = new Set(pins.filter((one) => !kept.has(one)).map(({ path }) => path.at(-1)));
    for (const name of [...names].slice(0, maxTrials)) {
      const group = pins.filter(({ path }) => path.at(-1) === name);
      const trial = withPins(json, group);
      if (isSame(value, (yield* this.#attempt(trial))?.value))
        [json, kept] = [trial, new Set([...kept, ...group])];
    }
    const lost = hidden.filter((one) => !kept.has(one));
    const data = lost.find(({ path, given, read }) => isHiding({ path, given: read, read: given }));
    return { text: toJson(json), dropped: data?.path ?? merge.doubt, lost };
  }

  /** Applies the function's changes to the stored JSON, and throws if that has other effects. */
  *#merge(merge: Merged, bases: Received["bases"], next: unknown): Steps<Encoded<Value>> {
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
    const undone = surprises.filter(isEdited);
    const fallbacks = yield* this.#fallbacksAround(draft, value, undone);
    for (const { path } of undone) if (isWithin(path, fallbacks)) throw refusal(path, isIgnored);
    const hidden = all.filter(({ path, read }) => (read ?? at(next, path)) === undefined);
    if (hidden.length > 0 && surprises.length > 0) {
      // Pins would sort the visible fields of the items, and leave the hidden ones behind.
      const moved = surprises.find(({ given }) => given !== undefined);
      if (moved && holdsAll(value, next)) throw refusal(moved.path, wouldChange);
      // A hidden field, such as a former name, may override an edit or bring a removed field back.
      const bare = (yield* this.#attempt(withPins(draft, hidden)))?.value;
      for (const { path, given, read } of undone) {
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

  /** Names the parents of `fields` that are fallbacks, which give the same output for any input. */
  *#fallbacksAround(json: unknown, value: unknown, fields: Difference[]): Steps<Set<string>> {
    const junk = new Map<string, Difference>();
    for (const path of fields.flatMap((one) => (one.path.length ? [one.path.slice(0, -1)] : [])))
      junk.set(nameOf(path), { path, given: null, read: "junk" });
    const pinned = junk.size > 0 ? yield* this.#pin(json, value, [...junk.values()]) : undefined;
    return new Set([...(pinned?.kept ?? [])].map(({ path }) => nameOf(path)));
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
  *#pin(draft: unknown, value: unknown, pins: readonly Difference[]): Steps<Pinned> {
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
const isFallback = `is a fallback for stored data that does not fit the schema, and the change would overwrite that data. To replace it, use put`;
const isUnstable =
  "could read back differently. Make the schema accept its own output as JSON, as z.coerce.date() does";
const missing: Base = { stored: undefined, read: undefined };
/** Limits the validations that one write spends on the fields of a former format. */
const maxTrials = 32;
const yearMs = 365 * 24 * 60 * 60 * 1000;

/** Runs the steps of an encoder. The result is a promise only if the schema is asynchronous. */
export function run<Result>(steps: Steps<Result>, step = steps.next()): Result | Promise<Result> {
  while (!step.done && !isThenable(step.value)) step = steps.next(step.value as never);
  if (step.done) return step.value;
  return Promise.resolve(step.value).then(
    (result) => run(steps, steps.next(result as never)),
    (error) => run(steps, steps.throw(error)),
  );
}

function checkedValue<Value>(result: StandardSchemaV1.Result<Value>): Value {
  return validValue(result, Status.INVALID_ARGUMENT, "its JSON does not fit the schema");
}

/** Lists the objects and lists whose parts do not correspond between a schema's input and output. */
function unalignedIn(base: Base, path: Path = []): Path[] {
  if (!isAligned(base, base.read)) return Object(base.read) === base.read ? [path] : [];
  return Object.keys(base.read as object).flatMap((name) =>
    unalignedIn(partOf(base, name), [...path, name]),
  );
}

function withPins(draft: unknown, pins: readonly Omit<Difference, "given">[]): unknown {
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
