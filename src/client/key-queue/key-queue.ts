// The queue behind locks and elections. The client and the server's Lock and Election services both
// use it. Its key layout matches etcd's recipes, so programs in any language share one queue.
//
// Each contender creates the key `<name>/<lease ID in hexadecimal>` on its lease. The key with the
// lowest create revision holds the lock or leads the election.
//
// Invariant: a contender keeps its place for as long as its key exists with the original create
// revision.

import { prefixEnd } from "../../base/bytes.ts";
import type { KeyValue } from "../../wire/generated/kv.ts";
import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type DeepPartial,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type TxnRequest,
  type TxnResponse,
} from "../../wire/generated/rpc.ts";

/** TTL of the lease that is created for a contender that supplies none. */
export const sessionTtlSeconds = 60;

/**
 * The store operations that the queue needs, bound to one caller. They reject when that caller
 * cancels.
 */
export interface QueueStore {
  range(request: DeepPartial<RangeRequest>): Promise<RangeResponse>;
  /**
   * Runs a transaction. The queue's transactions are idempotent, so an implementation may retry
   * them.
   */
  txn(request: DeepPartial<TxnRequest>): Promise<TxnResponse>;
  /**
   * Yields the changes from `startRevision` onward. The iteration ends if changes were missed, for
   * example after a compaction, and the queue then reads its keys again.
   */
  changes(keys: QueueKeys, startRevision: number): AsyncIterable<QueueChange>;
}

export interface QueueKeys {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
}

/** A key-value pair as observed at the header's revision. */
export interface Observation {
  readonly header: ResponseHeader;
  readonly kv: KeyValue;
}

export interface QueueChange extends Observation {
  readonly isDelete: boolean;
}

export interface Contender {
  readonly key: Uint8Array;
  /** The key's create revision, which is higher for every later contender. */
  readonly revision: number;
  readonly lease: bigint;
}

export interface EnteredContender extends Contender {
  readonly header: ResponseHeader;
  /** True if the contender was at the head of the queue when it entered. */
  readonly isFirst: boolean;
  /** False if the lease already had a key in this queue. */
  readonly isNew: boolean;
}

export class KeyQueue {
  readonly #store: QueueStore;
  readonly #keys: Required<QueueKeys>;

  constructor(name: Uint8Array, store: QueueStore) {
    const key = Buffer.concat([name, Buffer.from("/")]);
    this.#keys = { key, rangeEnd: prefixEnd(key) as Uint8Array };
    this.#store = store;
  }

  /**
   * Appends a contender to the queue, or finds the one that the lease already has. Election
   * candidates pass the `value` that they publish as leader.
   */
  async enter(lease: bigint, value?: Uint8Array): Promise<EnteredContender> {
    const key = Buffer.concat([this.#keys.key, Buffer.from(lease.toString(16))]);
    const getFirst = get(this.#oneBy(SortOrder.ASCEND));
    const reply = await this.#store.txn({
      compare: [createdAt(key, 0)],
      success: [put(key, value ?? new Uint8Array(0), lease), getFirst],
      failure: [get({ key }), getFirst],
    });
    const [own, first] = reply.responses.map(({ response }) =>
      response?.$case === "responseRange" ? response.value.kvs[0] : undefined,
    );
    const header = headerOf(reply);
    const contender = { key, lease, revision: own?.createRevision ?? header.revision };
    const hasNewValue = own && value && Buffer.compare(own.value, value) !== 0;
    const isGone = hasNewValue && !(await proclaim(this.#store, contender, value));
    const isFirst = !isGone && first?.createRevision === contender.revision;
    return { ...contender, header, isFirst, isNew: reply.succeeded };
  }

  /**
   * Waits until the contender is at the head of the queue, watching only its immediate predecessor.
   * Resolves to undefined if the contender's own key has been deleted by then.
   */
  async untilFirst(contender: EnteredContender): Promise<ResponseHeader | undefined> {
    if (contender.isFirst) return contender.header;
    const predecessorRequest = {
      ...this.#oneBy(SortOrder.DESCEND),
      maxCreateRevision: contender.revision - 1,
      keysOnly: true,
    };
    for (;;) {
      const before = await this.#find(predecessorRequest);
      if (before === undefined) break;
      for await (const { isDelete } of this.#changesAfter(before)) if (isDelete) break;
    }
    const own = await this.#find({ key: contender.key });
    return own?.kv.createRevision === contender.revision ? own.header : undefined;
  }

  /** Returns the key of the lock holder or leader, if there is one. */
  first(): Promise<Observation | undefined> {
    return this.#find(this.#oneBy(SortOrder.ASCEND));
  }

  /**
   * Yields the leader, each value that it proclaims, and then its successors. Short-lived values
   * may be skipped.
   */
  async *observe(): AsyncGenerator<Observation, never> {
    for (;;) {
      const leader = await this.#waitForFirst();
      if (leader === undefined) continue;
      yield leader;
      for await (const change of this.#changesAfter(leader)) {
        if (change.isDelete) break;
        yield observationOf(change);
      }
    }
  }

  async #waitForFirst(): Promise<Observation | undefined> {
    const reply = await this.#store.range(this.#oneBy(SortOrder.ASCEND));
    const header = headerOf(reply);
    if (reply.kvs[0]) return { header, kv: reply.kvs[0] };
    // The queue is empty, so the first change must be the arrival of a contender.
    for await (const change of this.#store.changes(this.#keys, header.revision + 1))
      return observationOf(change);
    return undefined;
  }

  async #find(request: DeepPartial<RangeRequest>): Promise<Observation | undefined> {
    const reply = await this.#store.range(request);
    return reply.kvs[0] && { header: headerOf(reply), kv: reply.kvs[0] };
  }

  #changesAfter({ kv, header }: Observation): AsyncIterable<QueueChange> {
    return this.#store.changes({ key: kv.key }, header.revision + 1);
  }

  #oneBy(sortOrder: SortOrder): DeepPartial<RangeRequest> {
    return { ...this.#keys, sortTarget: SortTarget.CREATE, sortOrder, limit: 1 };
  }
}

/**
 * Sets the value of a contender's key. Resolves to undefined if the contender has lost its place,
 * or if `seenRevision` is given and the key has changed since then.
 */
export async function proclaim(
  store: QueueStore,
  { key, revision, lease }: Contender,
  value: Uint8Array,
  seenRevision?: number,
): Promise<ResponseHeader | undefined> {
  const isUnchanged = seenRevision === undefined ? [] : [unchangedSince(key, seenRevision)];
  const reply = await store.txn({
    compare: [createdAt(key, revision), ...isUnchanged],
    success: [put(key, value, lease)],
  });
  return reply.succeeded ? reply.header : undefined;
}

/**
 * Deletes a contender's key if it still has the original create revision, which lets the next
 * contender advance.
 */
export async function leave(
  store: QueueStore,
  { key, revision }: Contender,
): Promise<ResponseHeader> {
  const remove = { request: { $case: "requestDeleteRange", value: { key } } } as const;
  return headerOf(await store.txn({ compare: [createdAt(key, revision)], success: [remove] }));
}

function observationOf({ header, kv }: QueueChange): Observation {
  return { header: { ...header, revision: kv.modRevision }, kv };
}

function headerOf(reply: RangeResponse | TxnResponse): ResponseHeader {
  return reply.header as ResponseHeader;
}

function createdAt(key: Uint8Array, revision: number) {
  const targetUnion = { $case: "createRevision", value: BigInt(revision) } as const;
  return { key, target: CompareTarget.CREATE, result: CompareResult.EQUAL, targetUnion };
}

function unchangedSince(key: Uint8Array, revision: number) {
  const targetUnion = { $case: "modRevision", value: BigInt(revision + 1) } as const;
  return { key, target: CompareTarget.MOD, result: CompareResult.LESS, targetUnion };
}

function get(value: DeepPartial<RangeRequest>) {
  return { request: { $case: "requestRange", value } } as const;
}

function put(key: Uint8Array, value: Uint8Array, lease: bigint) {
  return { request: { $case: "requestPut", value: { key, value, lease } } } as const;
}
