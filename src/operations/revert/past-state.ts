// The state to which a revert returns keys, and its implementation for the running store.

import { latin1 } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { CompactedError } from "../../client/errors.ts";
import type { ByteString } from "../key-files/byte-string.ts";
import { isCompactedAt, type KeyScope, keysAt, selectorOf } from "./key-scope.ts";
import { ValueReader } from "./read-values.ts";
import { replayChanges } from "./replay-changes.ts";

export interface ListedKey {
  readonly key: ByteString;
  readonly modRevision: number;
}

export interface PastValue {
  readonly value: Uint8Array;
  readonly lease: bigint;
}

export type ChangeVisitor = (key: ByteString, revision: number, isDeletion: boolean) => void;

/** The keys of one scope at one revision. */
export interface PastState {
  readonly revision: number;
  /** True if the state is from another cluster, whose revisions and leases mean nothing here. */
  readonly isForeign: boolean;
  count(): Promise<number>;
  /** Yields the keys in order. */
  keys(): AsyncIterable<ListedKey>;
  /** Yields one result for each item, which is undefined if the item is or the key did not exist. */
  values(
    keys: readonly (ByteString | undefined)[],
  ): AsyncIterator<PastValue | undefined, undefined>;
  /** Visits the changes after `revision` and up to `last`, in order. */
  forEachChange(last: number, visit: ChangeVisitor): Promise<void>;
}

/** Every method fails with a CompactedError once the store has compacted `revision`. */
export function storeState(client: Client, scope: KeyScope, revision: number): PastState {
  const reader = new ValueReader(client);
  return {
    revision,
    isForeign: false,
    count: async () => (await client.kv.count(selectorOf(scope), { revision })).count,
    keys: () => listKeys(client, scope, revision),
    values: (keys) =>
      reader.read(keys.map((key) => (key === undefined ? undefined : { key, revision }))),
    async forEachChange(last, visit) {
      // A watch can start at the compacted revision, but may then lack that revision's deletions.
      if (await isCompactedAt(client, scope, revision)) throw new CompactedError(0);
      await replayChanges(client, scope, { first: revision + 1, last }, (event) =>
        visit(latin1(event.kv.key), event.revision, event.type === "delete"),
      );
    },
  };
}

export async function* listKeys(
  client: Client,
  scope: KeyScope,
  revision: number,
): AsyncGenerator<ListedKey, void> {
  for await (const { key, modRevision } of keysAt(client, scope, revision))
    yield { key: latin1(key), modRevision };
}
