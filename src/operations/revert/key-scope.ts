// The keys that a history or a revert covers: one key, or all keys with a prefix.

import { latin1Bytes } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { isCompacted } from "../../client/errors.ts";
import { type KeySelector, keyAfter } from "../../client/kv/key-range.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import type { ResponseHeader } from "../../client/kv/results.ts";
import type { ByteString } from "../key-files/byte-string.ts";

export interface KeyScope {
  /** An empty prefix covers every key. */
  readonly key: ByteString;
  readonly isPrefix: boolean;
}

export function isInScope(scope: KeyScope, key: ByteString): boolean {
  return scope.isPrefix ? key.startsWith(scope.key) : key === scope.key;
}

export function selectorOf({ key, isPrefix }: KeyScope): KeySelector {
  return isPrefix ? { prefix: latin1Bytes(key) } : latin1Bytes(key);
}

/** Returns the header of a linearizable read, which needs no permission outside the scope. */
export async function currentHeader(client: Client, scope: KeyScope): Promise<ResponseHeader> {
  return (await client.kv.count(latin1Bytes(scope.key || "\0"))).header;
}

export function isCompactedAt(client: Client, scope: KeyScope, revision: number): Promise<boolean> {
  return client.kv.count(latin1Bytes(scope.key || "\0"), { revision }).then(
    () => false,
    (error) => isCompacted(error) || Promise.reject(error),
  );
}

/** Yields the keys at `revision` in order. They have no values, and on etcd no leases either. */
export async function* keysAt(
  client: Client,
  { key, isPrefix }: KeyScope,
  revision: number,
): AsyncGenerator<KeyValue, void> {
  const from = latin1Bytes(key);
  const range = isPrefix ? { prefix: from } : { from, to: keyAfter(from) };
  yield* client.kv.scan(range, { revision, keysOnly: true });
}
