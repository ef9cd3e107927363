// Which keys a call is about: one key, a prefix, an interval, or all of them, and the `key` and
// `range_end` bytes that say so on the wire.

import { prefixEnd as endOfPrefix } from "../base/bytes.ts";
import { typeName, viewAsBytes } from "../base/encoding/to-bytes.ts";
import type { Advice } from "../base/options/lenient-rules.ts";
import { Kind, OptionRules } from "../base/options/option-rules.ts";
import { type Bytes, toBytes } from "./bytes.ts";
import { clientOptionRules } from "./call-options.ts";
import { invalidArgument } from "./errors.ts";

/** Several keys. `to` is exclusive. */
export type KeyRange =
  | { readonly prefix: Bytes }
  | { readonly from: Bytes; readonly to?: Bytes }
  | { readonly all: true };

/** One key, or several. */
export type KeySelector = Bytes | KeyRange;

/** A range as requests carry it. An empty `rangeEnd` means the one key; a single zero byte means "to the end". */
export interface WireRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** For options by which other clients of etcd say which keys are meant. */
export const rangeAdvice: Readonly<Record<string, Advice>> = {
  // A text is there when one object is both the range and the options.
  prefix: {
    text: "give { prefix } in the place of the key",
    isFatal: ({ prefix }) => !Kind.bytes.accepts(prefix),
  },
  rangeEnd: { text: "give { from, to } in the place of the key", isFatal: () => true },
};

const selectorKinds = { prefix: Kind.any, from: Kind.any, to: Kind.any, all: Kind.any };
const selectorRules = clientOptionRules("a range of keys", selectorKinds);
/** An end under another name would be no end, and a delete would take all keys behind. */
const endlessRules = new OptionRules("a range of keys", selectorKinds);
/** Texts that are no end, where one object is both the range and the options. */
const textOptions: ReadonlySet<string> = new Set(["sortBy", "order", "ignore", "token"]);

const NOTHING = new Uint8Array(0);
const ZERO = Uint8Array.of(0);

/** All keys that begin with `prefix`; with an empty prefix, all keys. */
export function prefix(prefix: Bytes): KeyRange {
  return { prefix };
}

/** All keys from `from` to before `to`, or to the end. */
export function range(from: Bytes, to?: Bytes): KeyRange {
  return to === undefined ? { from } : { from, to };
}

/** Every key there is. */
export const allKeys: KeyRange = Object.freeze({ all: true });

export function isKeyRange(selector: KeySelector): selector is KeyRange {
  return typeof selector === "object" && selector !== null && viewAsBytes(selector) === undefined;
}

export function toWireRange(selector: KeySelector): WireRange {
  if (!isKeyRange(selector)) return { key: toBytes(selector), rangeEnd: NOTHING };
  const range = rangeOf(selector);
  if ("from" in selector && selector.to === undefined) refuseOtherEnd(selector);
  selectorRules.read(selector);
  return range;
}

function refuseOtherEnd(selector: KeyRange): void {
  for (const [name, value] of Object.entries(selector)) {
    if (!Kind.bytes.accepts(value) || textOptions.has(name)) continue;
    const fault = endlessRules.findError({ [name]: value });
    if (fault !== undefined) throw invalidArgument(fault);
  }
}

function rangeOf(selector: KeyRange): WireRange {
  if ("all" in selector && selector.all) return { key: ZERO, rangeEnd: ZERO };
  if ("prefix" in selector) {
    const key = toBytes(selector.prefix);
    return key.length === 0 ? { key: ZERO, rangeEnd: ZERO } : { key, rangeEnd: prefixEnd(key) };
  }
  if (!("from" in selector)) {
    const text = `Cannot tell which keys are meant by ${typeName(selector)}: give a key, or { prefix }, { from, to } or { all: true }`;
    throw invalidArgument(text);
  }
  const from = toBytes(selector.from);
  const key = from.length === 0 ? ZERO : from;
  return { key, rangeEnd: selector.to === undefined ? ZERO : toBytes(selector.to) };
}

/** The first key after every key that begins with `prefix`; a single zero byte when there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  return endOfPrefix(prefix) ?? ZERO;
}

/** The first key after `key`. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

export function isOpenEnded(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}
