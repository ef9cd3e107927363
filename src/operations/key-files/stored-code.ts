// Leaves the workers' stored code out of a search or an export. It is compressed, and often much
// larger than all other keys together.

import { asBuffer } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { prefixEnd } from "../../client/kv/key-range.ts";

export interface KeySpan {
  readonly from: Uint8Array;
  /** The exclusive end. A single zero byte means that there is none. */
  readonly to: Uint8Array;
}

const codePrefix = "scheduler-artifacts/";

/** Returns the spans to read, in key order. A prefix that selects nothing but code includes it. */
export function spansOf(prefix: Uint8Array, includeCode = false): KeySpan[] {
  const whole = { from: prefix, to: prefixEnd(prefix) };
  if (includeCode || !surroundsCode(prefix)) return [whole];
  const code = Buffer.from(codePrefix);
  return [
    { ...whole, to: code },
    { ...whole, from: prefixEnd(code) },
  ];
}

/** Counts the keys under `prefix` at one revision, and those that `spansOf` omits by default. */
export async function countKeys(
  client: Client,
  prefix: Uint8Array,
  options: { readonly revision?: number; readonly signal?: AbortSignal } = {},
): Promise<{ readonly revision: number; readonly count: number; readonly codeCount: number }> {
  const { count, revision: current } = await client.kv.count({ prefix }, options);
  const revision = options.revision ?? current;
  if (!surroundsCode(prefix)) return { revision, count, codeCount: 0 };
  const code = await client.kv.count({ prefix: codePrefix }, { ...options, revision });
  return { revision, count, codeCount: code.count };
}

function surroundsCode(prefix: Uint8Array): boolean {
  return "scheduler-".startsWith(asBuffer(prefix).toString("latin1"));
}
