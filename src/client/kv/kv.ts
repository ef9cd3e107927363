// Client for the KV service: reads, writes, deletes, transactions and compaction.

import { markHandled } from "../../base/async/mark-handled.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { withoutIndex } from "../../base/options/ttl.ts";
import type {
  DeepPartial,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from "../../wire/generated/rpc.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { type CallOptions, callKinds, clientOptionRules } from "../call-options.ts";
import type { Caller, TimeLimit } from "../connection/caller.ts";
import type { Access, Turn } from "../connection/turn.ts";
import { hasReason, invalidArgument } from "../errors.ts";
import { compare } from "./compare.ts";
import { revisionKind, toWhole } from "./compat/fractional-revisions.ts";
import { type KeyRange, type KeySelector, keyAfter, toWireRange } from "./key-range.ts";
import type { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";
import { op } from "./operation.ts";
import { PageSize } from "./page-size.ts";
import { type RangeOptions, type ReadOptions, rangeRequest, rangeRules } from "./range-request.ts";
import {
  type DeleteResult,
  deleteResult,
  headerOf,
  type PutResult,
  putResult,
  type RangeResult,
  type ResponseHeader,
  rangeResult,
} from "./results.ts";
import { Txn } from "./txn.ts";
import {
  type KvDependencies,
  type MultiUpdater,
  type UpdateOptions,
  type UpdateResult,
  type Updater,
  updateKeys,
  whenResolved,
} from "./update.ts";
import {
  type DeleteOptions,
  deleteRules,
  type Put,
  type PutOptions,
  preparePut,
  putRules,
} from "./write-requests.ts";

/** The options of `Kv.pages` and `Kv.scan`, which always read a whole range in key order. */
export type ScanOptions = Omit<RangeOptions, "limit" | "sortBy" | "order">;

type Revise = (stored: Uint8Array) => string | Promise<string>;

const compactRules = clientOptionRules("compact", { ...callKinds, physical: Kind.boolean });

/**
 * The complete key-value API, as `client.kv`. It adds paged reads and compaction to the calls that
 * the client has itself.
 */
export class Kv {
  readonly #caller: Caller;
  readonly #stubs: Caller["transport"]["kv"];
  readonly #keyspace: Keyspace;
  readonly #shared: KvDependencies;
  readonly #putResult = (response: PutResponse) => putResult(response, this.#keyspace);
  readonly #firstPair = ({ kvs }: RangeResponse) => kvs[0] && this.#keyspace.keyValue(kvs[0]);

  /** @internal */
  constructor(keyspace: Keyspace, shared: KvDependencies) {
    const { caller } = shared;
    this.#shared = shared;
    this.#caller = caller;
    this.#stubs = caller.transport.kv;
    this.#keyspace = keyspace;
  }

  /** Reads one key. Resolves to undefined if the key does not exist. */
  get(key: Bytes, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    return this.#get(key, options, false);
  }

  /**
   * Reads all selected keys in one response. A string selects exactly one key, so pass
   * `prefix("users/")` to read the keys under a prefix. Use `pages` for ranges that may be large.
   */
  getAll(selector: KeySelector, options: RangeOptions = {}): Promise<RangeResult> {
    return this.#range(selector, options);
  }

  /** Counts the selected keys without transferring them. */
  async count(selector: KeySelector, options: ReadOptions = {}): Promise<RangeResult> {
    return this.#range(selector, { ...options, countOnly: true });
  }

  /** Writes a key. With `ttlMs`, the key expires. */
  put(key: Bytes, value: Bytes, options?: PutOptions): Promise<PutResult> {
    // A forgotten `await` must fail like any other value that is not bytes. `toBytes` throws that error.
    if (value instanceof Promise) return new Promise(() => toBytes(value));
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    return this.putRevised(key, value, withoutIndex(options, arguments[3]));
  }

  /**
   * @internal Like `put`, for a value that a schema may still be checking. If the key exists, `revise`
   * chooses the value instead, atomically.
   */
  putRevised(
    key: Bytes,
    value: Bytes | Promise<Bytes>,
    options: PutOptions = {},
    revise?: Revise,
  ): Promise<PutResult> {
    try {
      const checked = value instanceof Promise && markHandled(value);
      const request = preparePut(key, checked ? "" : (value as Bytes), options)(this.#keyspace);
      if (checked || revise || request.expiry)
        return this.#putInSteps(key, request, options, checked, revise);
      const access = { kind: "write", writes: [request] } as const;
      return this.#caller
        .single(access, this.#stubs.put, request, putRules.read(options))
        .then(this.#putResult);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #putInSteps(
    key: Bytes,
    request: Put,
    options: PutOptions,
    checked: Promise<Bytes> | false,
    revise: Revise | undefined,
  ): Promise<PutResult> {
    const { caller, ttlLeases } = this.#shared;
    const remaining = caller.shareTimeLimit(putRules.read(options));
    const access = { kind: revise ? "update" : "write", writes: [request] } as const;
    return caller.inOrder(access, async (turn) => {
      if (checked) request.value = await this.#check(turn, remaining, () => checked);
      while (revise) {
        const [kv] = (await this.txn().do(op.get(key)).commitInTurn(remaining(), turn)).results;
        const revised = kv && (await this.#check(turn, remaining, () => revise(kv.value)));
        const { results, header, revision } = await this.txn()
          .when(compare.modRevision(key, "=", kv?.modRevision ?? 0))
          .do(op.put(key, revised ?? request.value, options))
          .commitInTurn(remaining(), turn);
        if (results[0]) return { header, revision, previous: results[0].previous };
      }
      const { expiry } = request;
      return ttlLeases.attach(expiry ? [expiry] : [], remaining, (idOf) => {
        if (expiry) request.lease = idOf(expiry);
        return caller
          .write(this.#stubs.put, request, remaining(), putRules, turn)
          .then(this.#putResult);
      });
    });
  }

  /** Waits for a schema, and then for the put's turn. */
  async #check(turn: Turn, remaining: TimeLimit, check: () => Bytes | Promise<Bytes>) {
    const caller = this.#caller;
    // Reads keep passing while the put waits for earlier ones, whose schemas may read its key.
    using _ = { [Symbol.dispose]: caller.order.delay(turn, "schema") };
    const checked = caller.waitFor("the schema", remaining(), check);
    // An embedded store answers the schema's read in its next slice, which an overdue timer would precede.
    await Promise.race([checked, new Promise(setImmediate)]);
    const value = await checked.finally(caller.stallWhileWaiting(turn, "schema", "line"));
    await caller.waitForTurn(turn, remaining());
    return toBytes(value);
  }

  /** @internal Like `get`, but it also waits for the earlier puts that a schema is still checking. */
  getAfterChecks(key: Bytes, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    return this.#get(key, options, true);
  }

  /**
   * Reads a key and writes what `updater` returns, unless another writer changed the key in between.
   * In that case it starts again, so `updater` should have no side effects. The time limit covers
   * all attempts. A client's waiting updates of one key are written together, so watchers see only
   * the last value.
   *
   * The change is never applied twice. If the client cannot determine whether it was applied, the
   * call rejects with an `OutcomeUnknownError`.
   */
  update(
    key: Bytes,
    updater: Updater<KeyValue, Bytes>,
    options?: UpdateOptions,
  ): Promise<UpdateResult<KeyValue | undefined>> {
    const changeOne: MultiUpdater<KeyValue, Bytes> = ([kv]) =>
      whenResolved(updater(kv), (change) => [change]);
    return this.updateAll([key], changeOne, options).then(resultOfOne);
  }

  /** Like `update`, for several keys. It writes in one transaction, and only if none has changed. */
  updateAll(
    keys: readonly Bytes[],
    updater: MultiUpdater<KeyValue, Bytes>,
    options: UpdateOptions = {},
  ): Promise<UpdateResult<readonly (KeyValue | undefined)[]>> {
    return updateKeys(keys, updater, options, this.#keyspace, this.#shared);
  }

  /** Deletes the selected keys atomically. It succeeds even if none exists. */
  async delete(selector: KeySelector, options: DeleteOptions = {}): Promise<DeleteResult> {
    const range = this.#keyspace.range(toWireRange(selector));
    const request = { prevKv: options.prevKv ?? false, ...range };
    const access = { kind: "write", writes: [range] } as const;
    const response = await this.#caller.single(
      access,
      this.#stubs.deleteRange,
      request,
      deleteRules.read(options),
    );
    return deleteResult(response, this.#keyspace);
  }

  /** Returns an empty transaction builder. See `Txn`. */
  txn(): Txn {
    return new Txn(this.#shared, this.#keyspace);
  }

  /**
   * Reads a range of any size in pages, in key order and with bounded memory. All pages are read at
   * the same revision, and the timeout applies to each page separately.
   *
   * Throws a `CompactedError` if that revision is compacted before the last page.
   */
  async *pages(range: KeyRange, options: ScanOptions = {}): AsyncGenerator<RangeResult, void> {
    const { rangeEnd, key: first } = this.#keyspace.range(toWireRange(range));
    const pageSize = new PageSize();
    let { revision } = options;
    for (let key = first; ; ) {
      const pageOptions = revision === undefined ? options : { ...options, revision };
      const request = rangeRequest({ key, rangeEnd }, { ...pageOptions, limit: pageSize.limit });
      const response = await this.#read(request, options).catch((error: unknown) => {
        // The size of the values is unknown in advance, so a page can exceed the message limit.
        if (hasReason(error, "resourceExhausted") && pageSize.shrink()) return undefined;
        throw error;
      });
      if (!response) continue;
      const last = response.kvs.at(-1);
      yield rangeResult(response, this.#keyspace);
      if (!response.more || !last) return;
      revision ??= headerOf(response).revision;
      pageSize.adjust(response.kvs);
      key = keyAfter(last.key);
    }
  }

  /** Reads a range like `pages`, but yields one key-value pair at a time. */
  async *scan(range: KeyRange, options: ScanOptions = {}): AsyncGenerator<KeyValue, void> {
    for await (const page of this.pages(range, options)) yield* page.kvs;
  }

  /**
   * Reads a range with a single RangeStream call, in chunks whose size the server chooses. Requires
   * Portal or etcd 3.7.
   */
  async *stream(selector: KeySelector, options: RangeOptions = {}): AsyncGenerator<RangeResult> {
    const request = rangeRequest(this.#keyspace.range(toWireRange(selector)), options);
    const replies = this.#caller.stream(
      (rpc) => this.#stubs.rangeStream(request, rpc),
      rangeRules.read(options),
    );
    for await (const { rangeResponse } of replies) {
      if (rangeResponse) yield rangeResult(rangeResponse, this.#keyspace);
    }
  }

  /**
   * Discards the history before `revision`. Reads and watches of earlier revisions then fail with a
   * `CompactedError`. With `physical`, the call resolves only when the space can be reused.
   */
  async compact(
    revision: number,
    options: CallOptions & {
      /** Waits until the space of the discarded history can be reused. Defaults to false. */
      readonly physical?: boolean;
    } = {},
  ): Promise<ResponseHeader> {
    if (!revisionKind.accepts(revision))
      throw invalidArgument("Cannot compact: the revision must be a whole number");
    const request = { revision: toWhole(revision), physical: options.physical ?? false };
    const response = await this.#caller.write(this.#stubs.compact, request, options, compactRules);
    return headerOf(response);
  }

  /** This is the most frequent call, so it builds no `RangeResult` and is not an async function. */
  #get(key: Bytes, options: ReadOptions, followsChecks: boolean): Promise<KeyValue | undefined> {
    try {
      const request = rangeRequest(this.#keyspace.range(toWireRange(key)), options);
      return this.#read(request, options, followsChecks).then(this.#firstPair);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  async #range(
    selector: KeySelector,
    options: RangeOptions & { readonly countOnly?: boolean },
  ): Promise<RangeResult> {
    const request = rangeRequest(this.#keyspace.range(toWireRange(selector)), options);
    return rangeResult(await this.#read(request, options), this.#keyspace);
  }

  #read(request: DeepPartial<RangeRequest>, options: CallOptions, followsChecks = false) {
    const access = accessOf(request, followsChecks);
    return this.#caller.single(access, this.#stubs.range, request, rangeRules.read(options));
  }
}

function resultOfOne({
  changed,
  current,
  revision,
}: UpdateResult<readonly (KeyValue | undefined)[]>) {
  return { changed, current: current[0], revision };
}

function accessOf(request: DeepPartial<RangeRequest>, followsChecks: boolean): Access {
  // A read that asks for past or possibly stale data does not wait for earlier writes.
  const reads = request.revision || request.serializable ? [] : [request];
  return { kind: "read", reads, followsChecks };
}
