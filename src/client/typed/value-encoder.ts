// Chooses the JSON that a typed view stores. A read is always `schema(stored JSON)`.
//
// A Standard Schema is opaque and has no inverse. The encoder therefore "pins" each part of the output,
// by storing it in place of the input, wherever it reads back unchanged. That fixes generated defaults,
// removes stripped input and overwrites a value that a fallback hid. The input stays only where a
// transform would apply twice. Storing the output in a wrapper would be simpler, but other clients could
// not read it. The schema sees only stored JSON and candidates for it.
//
// The functions are generators that yield the schema's results, so that one implementation serves both
// kinds of schema, and a write with a synchronous schema never waits.

import type { StandardSchemaV1 as Schema } from "@standard-schema/spec";
import { isThenable, toJson } from "../../base/encoding/strict-json.ts";
import { validValue } from "../../base/options/check-message.ts";
import { Status } from "../../base/status.ts";
import { parseJson } from "../bytes.ts";
import type { Edit, Merged } from "./merge.ts";
import type { Difference, Pin } from "./value-tree.ts";
import * as tree from "./value-tree.ts";

const { at, differences, holds, isSame, kindOf, show, within, withPins } = tree;

export type Steps<Result> = Generator<unknown, Result, never>;
/** Some JSON, with the output that a schema gave for it. */
type Reading = { readonly schema: Schema; readonly json: unknown; readonly value: unknown };
/** `lost` is the first hidden data that the write drops without being asked to. */
export type Encoded = Reading & { readonly lost: Pin | undefined };

/** Runs the schema, which may mutate its input, on a copy of `json`. Throws if the schema refuses it. */
function* read(schema: Schema, json: unknown, copy = withPins(json)): Steps<Reading> {
  const result = yield* validate(schema, copy);
  return { schema, json, value: validValue(result, Status.INVALID_ARGUMENT, doesNotFit) };
}

export function* readStored(schema: Schema, bytes: Uint8Array): Steps<Reading> {
  return yield* read(schema, parseJson(bytes), parseJson(bytes));
}

/** Reads a value for an update, and pins the generated defaults that its function will see. */
export function* readForUpdate(schema: Schema, bytes: Uint8Array): Steps<Reading> {
  const stored = yield* readStored(schema, bytes);
  const defaults = differences(stored.json, stored.value).filter((one) => one.given === undefined);
  if (defaults.length === 0) return stored;
  // A nested constant may be part of a fallback, and does not belong in the data that this hides.
  const nested = defaults.filter(({ path }) => path.length > 1);
  const isConstant = within(yield* steady(stored, nested));
  const pins = defaults.filter((one) => !isConstant(one));
  return (yield* optional(applyPins(stored, pins))) ?? stored;
}

/** Encodes a value that replaces the key's content. */
export function* encodeInput(schema: Schema, input: unknown): Steps<string> {
  return toJson((yield* pin(yield* read(schema, withPins(input)))).json);
}

/** Encodes the result of a merge. Throws if an edit would be lost or transformed twice. */
export function* encodeMerged(schema: Schema, merged: Merged): Steps<Encoded> {
  const { written, kept } = merged;
  let draft = yield* optional(read(schema, withPins(merged.draft)));
  // An output that the schema derived from dropped data now needs an input of its own.
  const orphans = merged.derived.filter((one) => !draft || !holds(draft.value, one));
  if (!draft || orphans[0]) draft = yield* read(schema, withPins(merged.draft, orphans));
  const edits = merged.edits.concat(orphans);
  draft = yield* enforceEdits(draft, merged);
  // Usually, the draft reads back as it was written, and hides only the data that it has to keep.
  if (isSame(written, draft.value) && differences(draft.json, draft.value).every(within(kept)))
    return { ...draft, lost: lostIn(draft, merged) };
  // Positions mean nothing in a list that the schema sorts or filters.
  const isMoved = within(tree.unalignedIn(draft.json, draft.value));
  const wasMoved = ({ path }: Pin) => path.length > 0 && isMoved({ path: path.slice(0, -1) });
  const [isEdited, isKept] = [within(edits), within(kept.filter((one) => !wasMoved(one)))];
  // The edits must read back without their effects on other fields. Otherwise, those are not computed
  // fields, but a fallback that has replaced the edited object.
  const effects = differences(written, draft.value).filter((one) => !isEdited(one));
  const isEffect = within(effects.filter((one) => one.given !== undefined && !isMoved(one)));
  refuse(effects.filter(isMoved).filter(isEmptied), wouldChange);
  const edited = yield* pin(draft, (one) => !isKept(one) && !isEffect(one));

  // A new part is input, unless it repeats the output of a transform.
  const isReplaced = within(edits.filter(({ source }) => source));
  const outputs = new Set(merged.roots.flatMap((root) => root?.hidden.map((one) => one.read)));
  const unclear = differences(edited.json, edited.value)
    .filter((one) => kindOf(one.given) === kindOf(one.read) && !merged.isPut)
    .filter((one) => isReplaced(one) || (isEdited(one) && outputs.has(one.given)))
    .filter((one) => isSame(one.given, at(written, one.path)));
  refuse(yield* steady(draft, unclear), isAmbiguous);

  const result = effects.length > 0 ? yield* pin(edited, isEffect) : edited;
  const lost = merged.lost.filter((one) => !isEffect(one)).concat(kept.filter(wasMoved));
  return { ...result, lost: lostIn(result, { ...merged, lost }) };
}

/** Returns the first hidden data that `json` no longer holds, unless a transform's input replaced it. */
function lostIn({ json, value }: Reading, { kept, lost }: Merged): Pin | undefined {
  const gone = kept.filter(({ path }) => at(json, path) === undefined);
  const overwritten = lost.filter(({ path }) => isSame(at(json, path), at(value, path)));
  return gone.concat(overwritten).find((one) => !holds(json, one));
}

/** Makes sure that no stored data, such as a field of a former format, overrides an edit. */
function* enforceEdits(draft: Reading, { written, edits, kept, isPut }: Merged): Steps<Reading> {
  const attempt = (json: unknown, pins?: Pin[]) =>
    optional(read(draft.schema, withPins(json, pins)));
  const isUndone = (one: Edit) => show(at(draft.value, one.path)) === (one.source?.shown ?? show());
  const suspects = edits.filter((one) => !holds(draft.value, one));
  if (suspects.length === 0) return draft;
  // The schema may read a renamed field from its former name, which then gets the edit too.
  for (const name of [...new Set(kept.flatMap(({ path }) => path.slice(-1)))].slice(0, maxTrials)) {
    const moved = (one: Pin) => ({ ...one, path: [...one.path.slice(0, -1), name] });
    const isEqual = (one: Pin) =>
      holds(draft.json, moved({ ...one, read: at(draft.value, one.path) }));
    const renamed = suspects.filter(isUndone).filter(isEqual);
    const trial = renamed[0] && (yield* attempt(draft.json, renamed.map(moved)));
    if (trial && renamed.some((one) => holds(trial.value, one))) draft = trial;
  }
  const undone = isPut ? suspects : suspects.filter(isUndone);
  if (undone.length === 0 || isSame(draft.json, written)) return draft;
  // If the edit has no effect without the stored data either, the schema has only normalized it.
  const removals = kept.map(({ path }) => ({ path, read: undefined }));
  const bare = (yield* attempt(written)) ?? (yield* attempt(draft.json, removals));
  const differs = ({ path }: Pin) => !bare || !isSame(at(bare.value, path), at(draft.value, path));
  const overridden = yield* steady(draft, undone.filter(differs));
  if (overridden.length === 0) return draft;
  const changes = differences(written, bare?.value).filter((one) => one.given !== undefined);
  if ((yield* steady(draft, changes))[0]) refuse(overridden, isIgnored);
  return yield* applyPins(bare as Reading, kept);
}

/** Pins the selected parts of the output. Throws if a random text cannot be pinned. */
function* pin(draft: Reading, selects = (_: Difference) => true): Steps<Reading> {
  const pins = differences(draft.json, draft.value).filter(selects);
  const pinned = yield* applyPins(draft, pins);
  // A random text has other letters on each read, whereas a time differs in its digits.
  const letters = ({ value }: Reading, one: Pin) =>
    show(at(value, one.path)).replace(/\P{L}/gu, "");
  let texts = pins.filter((one) => typeof one.read === "string" && !holds(pinned.json, one));
  for (let round = 0, last = pinned; round < 2 && texts.length > 0; round++) {
    const next = yield* read(draft.schema, pinned.json);
    [texts, last] = [texts.filter((one) => letters(last, one) !== letters(next, one)), next];
  }
  refuse(texts, isUnstable);
  return pinned;
}

/** Applies the pins that leave the output as it is. A long list needs no more runs than a short one. */
function* applyPins(reading: Reading, pins: readonly Pin[]): Steps<Reading> {
  const groups = [pins.filter((one) => tree.changesJson(reading.json, one))];
  for (const group of groups) {
    if (group.length === 0) continue;
    const json = withPins(reading.json, group);
    // A transform may throw when it is given its own output.
    const trial = (yield* optional(validate(reading.schema, withPins(json)))) ?? { issues: [] };
    const changes = trial.issues ? [] : differences(reading.value, trial.value);
    const failed = trial.issues?.map(pathOf) ?? changes.map(({ path }) => path);
    const blamed = new Set(failed.flatMap(tree.prefixesOf));
    const isBlamed = ({ path }: Pin) => blamed.has(tree.nameOf(path));
    // `z.date().default(...)` generates a date, but refuses every JSON for it.
    const isNewDate = (one: Pin) =>
      tree.isDate(one.read) && at(reading.json, one.path) === undefined;
    if (trial.issues) refuse(group.filter(isNewDate).filter(isBlamed), isUnstable);
    if (group.some(isBlamed)) groups.push(group.filter((one) => !isBlamed(one)));
    else if (trial.issues || (yield* steady(reading, changes))[0])
      groups.push(...split(group, reading));
    else reading = { ...reading, json, value: trial.value };
  }
  return reading;
}

function* validate(schema: Schema, json: unknown): Steps<Schema.Result<unknown>> {
  return yield schema["~standard"].validate(json);
}

/** Valibot and ArkType name the unknown field of a strict object, but that issue is the object's. */
function pathOf({ path = [], expected }: Schema.Issue & { expected?: unknown }): tree.Path {
  if (expected === "never" || expected === "removed") return [];
  return Array.from(path, (one) => String(typeof one === "object" ? one.key : one));
}

/** Divides pins whose failure names none of them, as with a union, by their types or else by name. */
function split(pins: readonly Pin[], { json }: Reading): Pin[][] {
  const byKind = ({ path, read }: Pin) => kindOf(at(json, path)) + kindOf(read);
  const byName = ({ path }: Pin) => path.findLast((name) => Number.isNaN(Number(name)));
  const nameOf = new Set(pins.map(byKind)).size > 1 ? byKind : byName;
  const names = [...new Set(pins.map(nameOf))];
  if (names.length === 1 || names.length > maxTrials) return [];
  return names.map((name) => pins.filter((one) => nameOf(one) === name));
}

/**
 * Omits the parts that differ when the same JSON is read again, such as a field that is computed from
 * the time. Such a difference says nothing about a candidate, so it must not decide a write.
 */
function* steady({ schema, json, value }: Reading, parts: Pin[]): Steps<Pin[]> {
  const varies = within(parts[0] ? differences(value, (yield* read(schema, json)).value) : []);
  return parts.filter((part) => !varies(part));
}

/** Runs `steps`. The result is a promise only if one of them yields a promise. */
export function run<Result>(steps: Steps<Result>, step = steps.next()): Result | Promise<Result> {
  while (!step.done && !isThenable(step.value)) step = steps.next(step.value as never);
  if (step.done) return step.value;
  const resume = (result: unknown) => run(steps, steps.next(result as never));
  return Promise.resolve(step.value).then(resume, (error) => run(steps, steps.throw(error)));
}

/** Returns the result of `steps`. It is undefined if they throw. */
export function* optional<Result>(steps: Steps<Result>): Steps<Result | undefined> {
  try {
    return yield* steps;
  } catch {
    return undefined;
  }
}

/** Throws if there are any `parts`, and names the first. */
function refuse([part]: readonly Pin[], problem: string): void {
  if (part) throw new Error(`${part.path.join(".") || "the value"} ${problem}`);
}

const isEmptied = (one: Difference) => tree.isBranch(one.given) && !tree.field(one.read, "length");

/** Limits the fields that a write tries one by one. */
const maxTrials = 32;
const doesNotFit = "its JSON does not fit the schema";
const usePut = "Write the whole value with put, or convert it outside the schema";
const isAmbiguous = `has a transform, so its new value could be input or output. ${usePut}`;
const wouldChange = `would change, although the function did not change it. ${usePut}`;
const isIgnored = `would keep its former value, because the schema ignores the change. ${usePut}`;
const isUnstable = `could read back differently. Make the schema accept its own output as JSON, as z.coerce.date() does`;
