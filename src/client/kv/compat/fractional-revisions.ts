// Accepts the fractional revisions that version 0.5.0 returned for the replaced values of a combined
// update. Programs may have kept them, for example as ETags. Such a revision lies between the shared write
// and the revision before it, and its fraction is an odd multiple of 1/2048.

import type { OptionKind } from "../../../base/options/option-rules.ts";
import { wholeNumber } from "../../call-options.ts";

export function isFractional(revision: unknown): boolean {
  return (Number(revision) * 2_048) % 2 === 1;
}

/** Rounds a fractional revision for a request, by default to the shared write. */
export function toWhole(revision: number | undefined, round = Math.ceil): number {
  return revision && isFractional(revision) ? round(Number(revision)) : (revision ?? 0);
}

export const revisionKind: OptionKind = {
  wanted: wholeNumber.wanted,
  accepts: (value) => wholeNumber.accepts(value) || isFractional(value),
};
