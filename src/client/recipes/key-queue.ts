// Locks and elections as etcd's own recipes keep them, so that programs in any language wait in the same queue: each contender
// has a key `<name>/<lease in hexadecimal>` on its lease, and the oldest key holds the lock or leads. The client and the
// member's Lock and Election services both stand on this. Invariant: a seat is ours while its key exists with our revision.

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

/** Of a lease that is made for a contender who brings none. */
export const sessionTtlSeconds = 60;

/** The store as one caller reaches it. When the caller gives up, its calls reject. */
export interface QueueStore {
  range(request: DeepPartial<RangeRequest>): Promise<RangeResponse>;
  /** Each may be sent twice: the second one finds what the first one did. */
  txn(request: DeepPartial<TxnRequest>): Promise<TxnResponse>;
  /** Ends when changes were missed, as after a compaction: the queue is then looked at anew. */
  changes(keys: QueueKeys, startRevision: number): AsyncIterable<QueueChange>;
}

export interface QueueKeys {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
}

/** A key as it was at the header's revision. */
export interface Sighting {
  readonly header: ResponseHeader;
  readonly kv: KeyValue;
}

export interface QueueChange extends Sighting {
  readonly isDelete: boolean;
}

export interface Seat {
  readonly key: Uint8Array;
  /** Of the key's creation, and so higher for every later contender. */
  readonly revision: number;
  readonly lease: bigint;
}

export interface TakenSeat extends Seat {
  readonly header: ResponseHeader;
  /** Nobody was before it when it was taken. */
  readonly isFirst: boolean;
  /** False: the lease had it already. */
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

  /** Takes a seat at the end, or finds the one that the lease has. A candidate gives what it would say as the leader. */
  async enter(lease: bigint, value?: Uint8Array): Promise<TakenSeat> {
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
    const seat = { key, lease, revision: own?.createRevision ?? header.revision };
    const hasNews = own && value && Buffer.compare(own.value, value) !== 0;
    const isGone = hasNews && !(await proclaim(this.#store, seat, value));
    const isFirst = !isGone && first?.createRevision === seat.revision;
    return { ...seat, header, isFirst, isNew: reply.succeeded };
  }

  /** Waits until nobody is before the seat, watching only the one next before it. Undefined: the seat itself is gone by then. */
  async untilFirst(seat: TakenSeat): Promise<ResponseHeader | undefined> {
    if (seat.isFirst) return seat.header;
    const nextBefore = {
      ...this.#oneBy(SortOrder.DESCEND),
      maxCreateRevision: seat.revision - 1,
      keysOnly: true,
    };
    for (;;) {
      const before = await this.#find(nextBefore);
      if (before === undefined) break;
      for await (const { isDelete } of this.#changesAfter(before)) if (isDelete) break;
    }
    const own = await this.#find({ key: seat.key });
    return own?.kv.createRevision === seat.revision ? own.header : undefined;
  }

  /** Who holds the lock or leads. */
  first(): Promise<Sighting | undefined> {
    return this.#find(this.#oneBy(SortOrder.ASCEND));
  }

  /** The leader, each value that it proclaims, then the next leader. May leave out what was replaced soon. */
  async *observe(): AsyncGenerator<Sighting, never> {
    for (;;) {
      const leader = await this.#firstToCome();
      if (leader === undefined) continue;
      yield leader;
      for await (const change of this.#changesAfter(leader)) {
        if (change.isDelete) break;
        yield sightingOf(change);
      }
    }
  }

  async #firstToCome(): Promise<Sighting | undefined> {
    const reply = await this.#store.range(this.#oneBy(SortOrder.ASCEND));
    const header = headerOf(reply);
    if (reply.kvs[0]) return { header, kv: reply.kvs[0] };
    // To an empty queue nothing can happen but that somebody enters.
    for await (const change of this.#store.changes(this.#keys, header.revision + 1))
      return sightingOf(change);
    return undefined;
  }

  async #find(request: DeepPartial<RangeRequest>): Promise<Sighting | undefined> {
    const reply = await this.#store.range(request);
    return reply.kvs[0] && { header: headerOf(reply), kv: reply.kvs[0] };
  }

  #changesAfter({ kv, header }: Sighting): AsyncIterable<QueueChange> {
    return this.#store.changes({ key: kv.key }, header.revision + 1);
  }

  #oneBy(sortOrder: SortOrder): DeepPartial<RangeRequest> {
    return { ...this.#keys, sortTarget: SortTarget.CREATE, sortOrder, limit: 1 };
  }
}

/** Gives the seat's key a new value. Undefined: the seat is not ours any more. */
export async function proclaim(
  store: QueueStore,
  { key, revision, lease }: Seat,
  value: Uint8Array,
): Promise<ResponseHeader | undefined> {
  const reply = await store.txn({
    compare: [createdAt(key, revision)],
    success: [put(key, value, lease)],
  });
  return reply.succeeded ? reply.header : undefined;
}

/** Gives the seat up if it is still ours; whoever waited behind it moves up. */
export async function leave(store: QueueStore, { key, revision }: Seat): Promise<ResponseHeader> {
  const remove = { request: { $case: "requestDeleteRange", value: { key } } } as const;
  return headerOf(await store.txn({ compare: [createdAt(key, revision)], success: [remove] }));
}

function sightingOf({ header, kv }: QueueChange): Sighting {
  return { header: { ...header, revision: kv.modRevision }, kv };
}

function headerOf(reply: RangeResponse | TxnResponse): ResponseHeader {
  return reply.header as ResponseHeader;
}

function createdAt(key: Uint8Array, revision: number) {
  const targetUnion = { $case: "createRevision", value: BigInt(revision) } as const;
  return { key, target: CompareTarget.CREATE, result: CompareResult.EQUAL, targetUnion };
}

function get(value: DeepPartial<RangeRequest>) {
  return { request: { $case: "requestRange", value } } as const;
}

function put(key: Uint8Array, value: Uint8Array, lease: bigint) {
  return { request: { $case: "requestPut", value: { key, value, lease } } } as const;
}
