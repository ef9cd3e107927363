// Parses numbers and IDs on the command line.

import { UsageError } from "../../base/operation-error.ts";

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
