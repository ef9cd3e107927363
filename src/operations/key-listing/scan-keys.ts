// Reads a range in key order for a caller that may stop at any point. A range request can be limited
// only by its number of keys, so one page of unexpectedly large values could take gigabytes. The
// scan therefore uses RangeStream, whose chunks the server limits by size. etcd before 3.7 lacks
// that method, and is read in pages that start small.

import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import { keyAfter } from "../../client/kv/key-range.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import type { KeySpan } from "../key-files/stored-code.ts";

const streamTimeoutMs = 30_000;
const targetPageBytes = 1024 * 1024;
const minPageKeys = 8;
const maxPageKeys = 1_000;

export interface ScanKeysOptions {
  readonly keysOnly?: boolean;
  readonly revision?: number;
  readonly signal?: AbortSignal;
  /** The time limit of the whole stream. Pages have the client's time limit. */
  readonly timeoutMs?: number | undefined;
}

/** Yields the keys of `span` in chunks. Leaving the loop cancels the read. */
export async function* scanKeys(
  client: Client,
  span: KeySpan,
  { timeoutMs = streamTimeoutMs, ...options }: ScanKeysOptions,
): AsyncGenerator<readonly KeyValue[], void> {
  try {
    for await (const { kvs } of client.kv.stream(span, { ...options, timeoutMs })) yield kvs;
    return;
  } catch (error) {
    if (!hasReason(error, "unimplemented")) throw error;
  }
  let [from, limit] = [span.from, minPageKeys];
  for (;;) {
    const { kvs, more } = await client.getAll({ from, to: span.to }, { ...options, limit });
    yield kvs;
    const last = kvs.at(-1);
    if (!more || !last) return;
    const bytes = kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0);
    const fitting = Math.floor((targetPageBytes * kvs.length) / bytes);
    limit = Math.max(minPageKeys, Math.min(fitting, 4 * limit, maxPageKeys));
    from = keyAfter(last.key);
  }
}
