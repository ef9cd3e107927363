// Selects the keys of a call (one key, a prefix, an interval or all keys) and encodes the selection
// as the `key` and `range_end` fields of a request.

import { prefixEnd as endOfPrefix } from "../../base/bytes.ts";
import { typeName, viewAsBytes } from "../../base/encoding/to-bytes.ts";
import { type Advice, Kind, OptionRules } from "../../base/options/option-rules.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { clientOptionRules } from "../call-options.ts";
import { invalidArgument } from "../errors.ts";

/** A range of keys. `to` is exclusive. */
export type KeyRange =
  | {
      /** Selects the keys that start with these bytes. */
      readonly prefix: Bytes;
    }
  | {
      /** The first key of the range, inclusive. */
      readonly from: Bytes;
      /** The end of the range, exclusive. By default, the range has no upper bound. */
      readonly to?: Bytes;
    }
  | {
      /** Selects every key of the namespace. */
      readonly all: true;
    };

/** A single key or a range of keys. */
export type KeySelector = Bytes | KeyRange;

/**
 * A range in wire format. An empty `rangeEnd` selects only `key`, and a single zero byte selects
 * all keys from `key` onward.
 */
export interface WireRange {
  /** The first key of the range, inclusive. */
  readonly key: Uint8Array;
  /** The end of the range, exclusive. */
  readonly rangeEnd: Uint8Array;
}

/** Advice for the options that other etcd clients use to select a range. */
export const rangeAdvice: Readonly<Record<string, Advice>> = {
  // A string or byte value is tolerated, because callers may pass one object as both the range and
  // the options.
  prefix: {
    text: "pass { prefix } instead of the key",
    isFatal: ({ prefix }) => !Kind.bytes.accepts(prefix),
  },
  rangeEnd: { text: "pass { from, to } instead of the key", isFatal: () => true },
};

const selectorKinds = { prefix: Kind.any, from: Kind.any, to: Kind.any, all: Kind.any };
const selectorRules = clientOptionRules("a range of keys", selectorKinds);
/**
 * Strict rules for a range without `to`. A misspelled `to` would leave the range open-ended, and a
 * delete would then remove every later key.
 */
const openRangeRules = new OptionRules("a range of keys", selectorKinds);
/**
 * String options that are not a misspelled `to`. They appear when one object serves as both the
 * range and the options.
 */
const textOptions: ReadonlySet<string> = new Set(["sortBy", "order", "ignore", "token"]);

const noBytes = new Uint8Array(0);
const zeroByte = Uint8Array.of(0);

/** Selects all keys that start with `prefix`. An empty prefix selects every key. */
export function prefix(prefix: Bytes): KeyRange {
  return { prefix };
}

/**
 * Selects the keys from `from` (inclusive) to `to` (exclusive). Without `to`, the range has no
 * upper bound.
 */
export function range(from: Bytes, to?: Bytes): KeyRange {
  return to === undefined ? { from } : { from, to };
}

/** Selects every key. */
export const allKeys: KeyRange = Object.freeze({ all: true });

export function isKeyRange(selector: KeySelector): selector is KeyRange {
  return typeof selector === "object" && selector !== null && viewAsBytes(selector) === undefined;
}

export function toWireRange(selector: KeySelector): WireRange {
  if (!isKeyRange(selector)) return { key: toBytes(selector), rangeEnd: noBytes };
  const range = rangeOf(selector);
  if ("from" in selector && selector.to === undefined) rejectMisspelledEnd(selector);
  selectorRules.read(selector);
  return range;
}

function rejectMisspelledEnd(selector: KeyRange): void {
  for (const [name, value] of Object.entries(selector)) {
    if (!Kind.bytes.accepts(value) || textOptions.has(name)) continue;
    const fault = openRangeRules.findError({ [name]: value });
    if (fault !== undefined) throw invalidArgument(fault);
  }
}

function rangeOf(selector: KeyRange): WireRange {
  if ("all" in selector && selector.all) return { key: zeroByte, rangeEnd: zeroByte };
  if ("prefix" in selector) {
    const key = toBytes(selector.prefix);
    return key.length === 0
      ? { key: zeroByte, rangeEnd: zeroByte }
      : { key, rangeEnd: prefixEnd(key) };
  }
  if (!("from" in selector)) {
    const text = `Cannot use ${typeName(selector)} to select keys: pass a key, { prefix }, { from, to } or { all: true }`;
    throw invalidArgument(text);
  }
  const from = toBytes(selector.from);
  const key = from.length === 0 ? zeroByte : from;
  return { key, rangeEnd: selector.to === undefined ? zeroByte : toBytes(selector.to) };
}

/**
 * Returns the smallest key that sorts after all keys with this prefix, or a single zero byte if
 * there is no such key.
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  return endOfPrefix(prefix) ?? zeroByte;
}

/** Returns the smallest key that sorts after `key`. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

export function isOpenEnded(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}
