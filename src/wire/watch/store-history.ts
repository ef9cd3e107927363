// Remembers enough about the store that a client's watches follow to recognize that it was restored
// from a backup or replaced. Such a store treats a resumed watch as starting at a future revision,
// or delivers the changes of an unrelated history.
//
// A watch response with a low revision proves nothing, because it may come from a lagging member.
// Only a linearizable read decides. It reveals a different cluster ID, a lower revision, or that
// the last value that a watch delivered was never written to this store.

import { Status, StatusError } from "../../base/status.ts";
import type { KeyValue } from "../generated/kv.ts";
import type { RangeResponse, ResponseHeader } from "../generated/rpc.ts";
import type { WatchUpdate } from "./watch-cursor.ts";

/** A revision that the store is known to have reached, and optionally a pair that it held by then. */
export interface Landmark {
  readonly header: Pick<ResponseHeader, "clusterId" | "revision"> | undefined;
  readonly kv?: Witness | undefined;
}

type Witness = Pick<KeyValue, "key" | "modRevision"> & { readonly value: Uint8Array | undefined };

type Read = (request: {
  key: Uint8Array;
  revision?: number;
  keysOnly?: boolean;
  countOnly?: boolean;
}) => Promise<RangeResponse>;

export class StoreHistory {
  #clusterId = 0n;
  #revision = 0;
  #witness: Witness | undefined;

  get isEmpty(): boolean {
    return this.#revision === 0;
  }

  record({ header, kv }: Landmark): void {
    // Proxies omit the cluster ID from the responses that they create themselves.
    this.#clusterId ||= header?.clusterId ?? 0n;
    this.#revision = Math.max(this.#revision, header?.revision ?? 0);
    if (kv === undefined || kv.modRevision <= (this.#witness?.modRevision ?? 0)) return;
    // Copy the bytes, because the application receives the same arrays and may modify them.
    const { key, modRevision, value } = kv;
    this.#witness = { key: Buffer.from(key), modRevision, value: value && Buffer.from(value) };
  }

  recordResponse({
    header,
    events,
    fragment,
    created,
  }: WatchUpdate & { readonly created?: boolean }): void {
    // When etcd's proxy confirms a watch itself, it reports the watch's start revision, which the
    // store may not have reached.
    if (created && !header?.clusterId) return;
    // Only the last change of a revision is certain to be its result. A deletion has no create revision.
    const kv = fragment ? undefined : events.at(-1)?.kv;
    this.record({ header, kv: kv?.createRevision ? kv : undefined });
  }

  /** Reports whether a response with this header comes from a lagging member or from another store. */
  contradicts(header: ResponseHeader | undefined): boolean {
    if (header === undefined) return false;
    return header.revision < this.#revision || this.#isOtherCluster(header);
  }

  /**
   * Resolves to a finding if the store no longer has the recorded history. `watchedKey` is any key
   * that the client may read. Rejects if the store cannot be read.
   */
  async verify(
    watchedKey: Uint8Array,
    read: Read,
  ): Promise<{ readonly revision: number; readonly why: string } | undefined> {
    const [reached, witness] = [this.#revision, this.#witness];
    const { header } = await read({
      key: watchedKey.length > 0 ? watchedKey : Uint8Array.of(0),
      countOnly: true,
    });
    if (header === undefined) return undefined;
    const rolledBack = (why: string) => ({ revision: header.revision, why });
    if (header.revision < reached) {
      return rolledBack(`it is at revision ${header.revision}, but had reached ${reached}`);
    }
    if (this.#isOtherCluster(header)) return rolledBack("its cluster ID has changed");
    if (witness === undefined) return undefined;
    try {
      const { key, modRevision: revision, value } = witness;
      const [kv] = (await read({ key, revision, keysOnly: value === undefined })).kvs;
      const isSame = kv?.modRevision === revision && (!value || !Buffer.compare(kv.value, value));
      return isSame ? undefined : rolledBack(`its revision ${revision} holds a different change`);
    } catch (error) {
      // The witness may have been compacted, or the permission to read it revoked.
      const code = error instanceof StatusError && error.code;
      if (code === Status.OUT_OF_RANGE || code === Status.PERMISSION_DENIED) return undefined;
      throw error;
    }
  }

  #isOtherCluster({ clusterId }: ResponseHeader): boolean {
    return clusterId !== 0n && this.#clusterId !== 0n && clusterId !== this.#clusterId;
  }
}
