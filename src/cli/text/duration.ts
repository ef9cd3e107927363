// Parses durations in command-line flags.

import { parseDuration } from "../../base/text/durations.ts";

/** Forms of Go's notation that the commands do not accept: a sign, a dot without digits on both sides, and Greek mu. */
const unsupported = /^[+-]|(?<!\d)\.|\.(?!\d)|\u03bc/;

/** Returns milliseconds, or undefined if `text` is not a duration. Accepts Go's notation, or a bare number of seconds. */
export function parseDurationMs(text: string): number | undefined {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1_000;
  return unsupported.test(text) ? undefined : parseDuration(text);
}
