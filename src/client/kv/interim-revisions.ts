// Numbers the values that a combined update returns but never stores, because a later update of the
// same write replaces them.
//
// Such an interim value lies between the shared write and the revision before it, so its revision has a
// fraction. It is unique, sorts correctly among whole revisions, and equals none that is stored. The
// write's own revision would let a guarded save overwrite the later update, and 0 would match a deleted key.

import type { OptionKind } from "../../base/options/option-rules.ts";
import { wholeNumber } from "../call-options.ts";

/** The most updates in one write. Their fractions stay exact up to revision 2^42. */
export const maxCombined = 1_024;

/** Returns the fraction of a write's nth update. Odd numerators keep a mistake such as 1.5 invalid. */
export function fractionOf(nth: number): number {
  return (2 * nth + 1) / (2 * maxCombined);
}

export function isInterim(revision: unknown): boolean {
  return (Number(revision) * 2 * maxCombined) % 2 === 1;
}

/** Rounds an interim revision for a request, by default to the shared write. */
export function toWhole(revision: number | undefined, round = Math.ceil): number {
  return revision && isInterim(revision) ? round(Number(revision)) : (revision ?? 0);
}

export const revisionKind: OptionKind = {
  wanted: wholeNumber.wanted,
  accepts: (value) => wholeNumber.accepts(value) || isInterim(value),
};
