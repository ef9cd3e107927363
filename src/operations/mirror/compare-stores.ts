// Compares two stores, either key by key or by digest. Each store is read in pages at a fixed
// revision, so memory use is bounded.

import { createHash } from "node:crypto";
import type { Client } from "../../client/client.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import type { Change } from "./change-writer.ts";

export interface Pair {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
}

export type Difference =
  | { readonly kind: "missing" | "different"; readonly key: Uint8Array; readonly change: Change }
  | { readonly kind: "extra"; readonly key: Uint8Array; readonly change: Change };

/** Yields the changes that make `right` equal to `left`. Both inputs must be sorted by key. */
export async function* differences(
  left: AsyncIterable<Pair>,
  right: AsyncIterable<Pair>,
): AsyncGenerator<Difference, void> {
  const lefts = left[Symbol.asyncIterator]();
  const rights = right[Symbol.asyncIterator]();
  try {
    let [a, b] = [await lefts.next(), await rights.next()];
    while (!a.done || !b.done) {
      const order = a.done ? 1 : b.done ? -1 : Buffer.compare(a.value.key, b.value.key);
      if (order <= 0 && !a.done) {
        const pair = a.value;
        const isSame = order === 0 && !b.done && isEqual(pair, b.value);
        if (!isSame) {
          const { key, value, lease } = pair;
          const kind = order === 0 ? "different" : "missing";
          yield { kind, key, change: { kind: "put", key, value, lease } };
        }
      } else if (!b.done) {
        const { key } = b.value;
        yield { kind: "extra", key, change: { kind: "delete", key } };
      }
      const [wasLeft, wasRight] = [order <= 0, order >= 0];
      if (wasLeft) a = await lefts.next();
      if (wasRight) b = await rights.next();
    }
  } finally {
    await Promise.all([lefts.return?.(), rights.return?.()]);
  }
}

export interface StoreDigest {
  readonly revision: number;
  readonly keys: number;
  /** Hash of every key, value and lease ID, in key order. */
  readonly sha256: string;
}

/** Hashes the current contents of a store. */
export async function digestOf(client: Client): Promise<StoreDigest> {
  const hash = createHash("sha256");
  const lengths = Buffer.alloc(16);
  let keys = 0;
  let revision = 0;
  for await (const page of client.kv.pages(allKeys)) {
    revision ||= page.revision;
    for (const { key, value, lease } of page.kvs) {
      lengths.writeUInt32LE(key.length, 0);
      lengths.writeUInt32LE(value.length, 4);
      lengths.writeBigInt64LE(BigInt.asIntN(64, lease), 8);
      hash.update(lengths).update(key).update(value);
    }
    keys += page.kvs.length;
  }
  return { revision, keys, sha256: hash.digest("hex") };
}

function isEqual(a: Pair, b: Pair): boolean {
  const sameValue = Buffer.compare(a.value, b.value) === 0;
  return sameValue && BigInt.asIntN(64, a.lease) === BigInt.asIntN(64, b.lease);
}

/**
 * Yields all key-value pairs at one revision. Calls `onRevision` with that revision when the first
 * page arrives.
 */
export async function* pairsOf(
  client: Client,
  onRevision: (revision: number, keys: number) => void = () => {},
): AsyncGenerator<KeyValue, void> {
  let isFirst = true;
  for await (const page of client.kv.pages(allKeys)) {
    if (isFirst) onRevision(page.revision, page.count);
    isFirst = false;
    yield* page.kvs;
  }
}
