// Parses numbers, IDs, durations and sizes on the command line.

import { UsageError } from "../../base/operation-error.ts";
import { parseDuration } from "../../base/text/durations.ts";

/** Parses a safe integer. `what` names the argument in the error message. */
export function parseInteger(what: string, text: string): number {
  const value = /^[+-]?\d+$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(value)) return value;
  throw new UsageError(`bad ${what}: "${text}" is not a whole number`);
}

/** Parses a hexadecimal lease or member ID. */
export function parseHexId(what: string, text: string): bigint {
  if (/^[0-9a-f]{1,16}$/i.test(text)) return BigInt(`0x${text}`);
  throw new UsageError(
    `bad ${what} "${text}", expecting ID in Hex`,
    `\`portal ${what.startsWith("lease") ? "lease" : "member"} list\` shows the IDs`,
  );
}

/** Returns a commander argument parser for an integer option. */
export function integerOption(name: string): (text: string) => number {
  return (text) => parseInteger(`--${name}`, text);
}

/** Forms of Go's notation that the commands do not accept: a sign, a dot without digits on both sides, and Greek mu. */
const unsupported = /^[+-]|(?<!\d)\.|\.(?!\d)|\u03bc/;

/** Returns milliseconds, or undefined if `text` is not a duration. Accepts Go's notation, or a bare number of seconds. */
export function parseDurationMs(text: string): number | undefined {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1_000;
  return unsupported.test(text) ? undefined : parseDuration(text);
}

const units: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  k: 1_024,
  kib: 1_024,
  kb: 1_000,
  m: 1_024 ** 2,
  mib: 1_024 ** 2,
  mb: 1e6,
  g: 1_024 ** 3,
  gib: 1_024 ** 3,
  gb: 1e9,
  t: 1_024 ** 4,
  tib: 1_024 ** 4,
  tb: 1e12,
};

/** Returns the size in bytes, or undefined if `text` is not a size. */
export function parseSize(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text.trim());
  const unit = units[match?.[2]?.toLowerCase() ?? "?"];
  return match && unit !== undefined ? Math.round(Number(match[1]) * unit) : undefined;
}

export function sizeOption(flag: string) {
  return (text: string): number => {
    const bytes = parseSize(text);
    if (bytes !== undefined) return bytes;
    throw new UsageError(`--${flag}: "${text}" is not a size`, "e.g. 512MiB or 2GiB");
  };
}
