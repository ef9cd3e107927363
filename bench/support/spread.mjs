// Decides whether the rounds of a measurement agree with each other.
//
// A machine's speed drifts between rounds, so the rule judges the ratio of two servers within each
// round. It compares these ratios by division, so that swapping the servers changes no verdict.
import { median } from "./report.mjs";

/** The largest factor between the ends of a steady spread. */
export const maxSpread = 1.25;
/** Three rounds need two more before the spread can omit an outlier. */
const extraRounds = 2;

/**
 * Returns the median of the samples, and their spread from `low` to `high`. The spread omits just
 * under a quarter at each end: none of three samples, and one of five. A single sample has no spread.
 */
export function summarize(samples = []) {
  const sorted = samples.filter(Number.isFinite).sort((a, b) => a - b);
  if (sorted.length < 2) return { median: median(sorted) };
  const omitted = Math.floor((sorted.length - 1) / 4);
  return { median: median(sorted), low: sorted[omitted], high: sorted.at(-1 - omitted) };
}

/** Summarizes each round's `ours / theirs`. Returns undefined if a side is missing or has a zero. */
export function summarizeRatio(ours = [], theirs = []) {
  const ratios = ours.slice(0, theirs.length).map((value, round) => value / theirs[round]);
  const isDefined = ratios.length > 0 && ratios.every((ratio) => ratio > 0 && ratio < Infinity);
  return isDefined ? summarize(ratios) : undefined;
}

export function isUnsteady({ low, high }) {
  return high > low * maxSpread;
}

/** Judges one figure by Portal's ratio to each other server, or by its values where there is no ratio. */
export function disagrees({ portal, ...others }) {
  const ratios = Object.values(others).flatMap((theirs) => summarizeRatio(portal, theirs) ?? []);
  const values = [portal, ...Object.values(others)].map((samples) => summarize(samples));
  return (ratios.length > 0 ? ratios : values).some(isUnsteady);
}

/** Returns how many rounds to add after the planned ones. */
export function roundsToAdd(figures, { roundMs, remainingMs }) {
  return figures.some(disagrees) && extraRounds * roundMs <= remainingMs ? extraRounds : 0;
}

/**
 * Returns whether `ours` exceeds `theirs` by a larger factor than that between the ends of the spread.
 * A single round counts as having the widest steady spread.
 */
export function exceedsBeyondSpread(ours, theirs) {
  const ratio = summarizeRatio(ours, theirs);
  if (ratio) return ratio.median > (ratio.low ? ratio.high / ratio.low : maxSpread);
  const [above, below] = [summarize(ours), summarize(theirs)];
  return (above.low ?? above.median) > (below.high ?? below.median);
}
