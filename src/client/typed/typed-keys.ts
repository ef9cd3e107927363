// A view of a prefix whose values are JSON that a Standard Schema checks.
//
// Invariant: the view can read whatever it has written. A write therefore validates the JSON that a
// reader will see, instead of the object that the caller passed.
//
// Invariant: the stored result of a write depends only on its arguments and on the stored value.
// Earlier reads can only cause a warning.
//
// Several versions of an application can share a prefix, so a stored value may hold data that this
// view's schema hides. `merge` decides which of it a write keeps, and the encoder chooses the JSON.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { emitAsWarning, invokeCallback } from "../../base/async/invoke-callback.ts";
import { toJson } from "../../base/encoding/strict-json.ts";
import { checkSchema } from "../../base/options/check-message.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { withoutIndex } from "../../base/options/ttl.ts";
import { toText } from "../bytes.ts";
import { clientOptionRules } from "../call-options.ts";
import type { Caller } from "../connection/caller.ts";
import { InvalidValueError, invalidArgument } from "../errors.ts";
import { allKeys, type KeyRange, type KeySelector } from "../kv/key-range.ts";
import type { RangeOptions, ReadOptions } from "../kv/range-request.ts";
import type { DeleteResult, PutResult } from "../kv/results.ts";
import type { Pairs } from "../kv/swap.ts";
import type { Change, MultiUpdater, UpdateOptions, UpdateResult, Updater } from "../kv/update.ts";
import { checkChanges, deleteKey, whenResolved } from "../kv/update.ts";
import type { DeleteOptions, PutOptions } from "../kv/write-requests.ts";
import { ClientKeySource, type KeyAccess } from "../watch/key-source.ts";
import { type LiveMap, type LiveOptions, openLiveMap } from "../watch/live-map.ts";
import type { Watcher, WatchOptions } from "../watch/watcher.ts";
import { restoreDigits } from "./large-integers.ts";
import { type Merged, merge, stillIn, type Write } from "./merge.ts";
import { type Origins, rootOf, type Source } from "./origins.ts";
import type { Encoded, Steps } from "./value-encoder.ts";
import * as encoder from "./value-encoder.ts";
import { optional, readForUpdate, readStored, run } from "./value-encoder.ts";
import * as tree from "./value-tree.ts";

/** Controls how a view of `client.typed` treats stored values that do not fit its schema. */
export interface TypedOptions {
  /** Makes `list`, `watch` and `live` report an invalid stored value here and skip it. */
  readonly onInvalid?: (error: InvalidValueError) => void;
  /** The default of `hidden` for the view's `put`, `update` and `updateAll`. A call's option overrides it. */
  readonly hidden?: "keep" | "drop";
}

/** Controls what a typed write does with stored data that the schema hides. */
export interface TypedWriteOptions {
  /**
   * Keeps or drops the stored data that the schema hides. "keep" treats the value as an edited copy of
   * the stored one, and "drop" as a replacement. By default, the data stays only with an object that
   * the view returned, and in an update with one that has the same `id`.
   */
  readonly hidden?: "keep" | "drop";
}

/** The options of `TypedKeys.put`. */
export type TypedPutOptions = PutOptions & TypedWriteOptions;

/** A key of a typed view with its checked value. */
export interface TypedEntry<Value> {
  /** The key without the view's prefix. */
  readonly key: string;
  /** The schema's output for the stored JSON. */
  readonly value: Value;
  /** The revision at which the key was last modified. */
  readonly revision: number;
}

/** A change to one key of a typed view. */
export type TypedEvent<Value> =
  | ({
      /** The key was created or overwritten. */
      readonly type: "put";
    } & TypedEntry<Value>)
  | ({
      /** The key was deleted or has expired, so the event has no value. */
      readonly type: "delete";
    } & TypedEntry<undefined>);

/** A watch of checked values. It resumes and ends like a `Watcher`. */
export interface TypedWatcher<Value>
  extends AsyncIterable<TypedEvent<Value>>,
    AsyncDisposable,
    Pick<Watcher, "ready" | "cancel"> {}

/** @internal */
export interface TypedKeysDependencies {
  readonly client: KeyAccess;
  readonly caller: Caller;
  /** The namespace that contains the view's prefix. */
  readonly namespace: string;
  readonly origins: Origins;
}

interface Update extends Pick<Write, "hidden"> {
  readonly keys: readonly string[];
  readonly updater: (values: never) => unknown;
  readonly current: unknown[];
}

const rules = clientOptionRules<TypedOptions>(
  "typed",
  { onInvalid: Kind.function, hidden: Kind.oneOf("keep", "drop") },
  { ttl: { text: "pass ttlMs to each put", isFatal: () => true } },
);

/**
 * Checked JSON values under a prefix, created with `client.typed`. Keys omit the prefix. A value
 * that does not fit the schema fails the call with an `InvalidValueError`.
 */
export class TypedKeys<Value, Input = Value> {
  readonly #prefix: string;
  readonly #schema: StandardSchemaV1;
  readonly #onInvalid: TypedOptions["onInvalid"];
  readonly #hidden: TypedOptions["hidden"];
  readonly #client: KeyAccess;
  readonly #caller: Caller;
  readonly #fullPrefix: string;
  readonly #origins: Origins;
  #hasWarned = false;

  /** @internal `client` must have `prefix` as its namespace. */
  constructor(
    prefix: string,
    schema: StandardSchemaV1<Input, Value>,
    options: TypedOptions,
    dependencies: TypedKeysDependencies,
  ) {
    this.#origins = dependencies.origins;
    this.#fullPrefix = dependencies.namespace + prefix;
    this.#client = dependencies.client;
    checkSchema(`The schema of "${prefix}"`, schema ?? null);
    this.#prefix = prefix;
    this.#schema = schema;
    const checked = rules.read(options);
    this.#onInvalid = checked?.onInvalid;
    this.#hidden = checked?.hidden;
    this.#caller = dependencies.caller;
  }

  /** Reads one value. Resolves to undefined if the key does not exist. */
  async get(key: string, options?: ReadOptions): Promise<Value | undefined> {
    const kv = await this.#client.kv.getAfterChecks(key, options);
    return kv && run(this.#decode(kv.keyText, kv.value));
  }

  /**
   * Checks a value and replaces the key's. If the value is or holds an object that the view returned for
   * this key without some of its stored fields, the put reads the key first to keep that record's fields.
   */
  async put(key: string, value: Input, options?: TypedPutOptions): Promise<PutResult> {
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    const [hidden = this.#hidden, call] = splitOptions(withoutIndex(options, arguments[3]));
    const fresh = run(this.#named("write", key, encoder.encodeInput(this.#schema, value)));
    const name = this.#fullPrefix + key;
    const reads = tree.branchesOf(value).flatMap((one) => rootOf(this.#origins.get(one)) ?? []);
    // A put writes every visible field, so by default it keeps none that a fallback hides.
    const hiddenOf = (root: Source) =>
      root.hidden.filter((one) => hidden || tree.isStripped(one) || tree.isBranch(one.given));
    const own = reads.find((root) => root.key === name && hiddenOf(root).length > 0);
    const sample = reads[0]?.hidden.find(tree.isStripped) ?? this.#origins.samples.get(name);
    this.#origins.samples.delete(name);
    if (hidden ? hidden === "drop" : !own) {
      if (!hidden && sample && tree.holds(value, sample)) this.#warn(key, sample);
      return this.#client.kv.putRevised(key, fresh, call);
    }
    // A view's default does not show that the caller accepts the loss of another key's hidden data.
    if (!own && !options?.hidden) this.#warn(key, reads[0]?.hidden.find(tree.isStripped));
    const mergeWith = (root: Source, one: unknown) =>
      merge(this.#origins, { isPut: true, hidden, roots: [root], values: [one] })(0);
    // The caller may change the value while the put waits.
    const copy = tree.cloneOf(value);
    const asRead = own && { ...mergeWith(own, value), written: copy };
    return this.#client.kv.putRevised(key, fresh, call, async (bytes) => {
      // A put can always replace an invalid value.
      const now = await run(optional(readStored(this.#schema, bytes)));
      if (!now) return fresh;
      const root = this.#origins.trace(name, now.json, now.value);
      // If the hidden data has changed since the read, the key may hold another record by now.
      const isCurrent = asRead && tree.isSame(hiddenOf(own), hiddenOf(root));
      const hasNoId = asRead && !hidden && !tree.idOf(copy);
      const merged = isCurrent ? asRead : hasNoId ? stillIn(root, asRead) : mergeWith(root, copy);
      const steps = this.#encode(key, () => merged, toText(bytes));
      const written = merged.kept[0] && (await run(optional(steps)));
      if (!written) this.#warn(key, merged.kept[0] ?? merged.lost[0]);
      return written?.text ?? fresh;
    });
  }

  /** Deletes the selected keys atomically. It succeeds even if none exists. */
  delete(selector: KeySelector, options?: DeleteOptions): Promise<DeleteResult> {
    return this.#client.kv.delete(selector, options);
  }

  /** Counts all keys of the view, or those in `range`, without checking their values. */
  async count(range: KeyRange = allKeys, options?: ReadOptions): Promise<number> {
    return (await this.#client.kv.count(range, options)).count;
  }

  /** Reads all entries of the view, or those in `range`, in one response. */
  async list(
    range: KeyRange = allKeys,
    options?: Omit<RangeOptions, "keysOnly">,
  ): Promise<TypedEntry<Value>[]> {
    if (typeof range === "string")
      throw invalidArgument(
        `Cannot list a single key: pass prefix(${JSON.stringify(range)}), or use get`,
      );
    const entries: TypedEntry<Value>[] = [];
    for (const kv of (await this.#client.kv.getAll(range, options)).kvs) {
      const read = await this.#decodeOrSkip(kv.keyText, kv.value, this.#onInvalid);
      if (read) entries.push({ key: kv.keyText, value: read.value, revision: kv.modRevision });
    }
    return entries;
  }

  /** Watches all keys of the view, or the selected ones. */
  watch(
    selector: KeySelector = allKeys,
    options?: Omit<WatchOptions, "prevKv" | "progressNotify">,
  ): TypedWatcher<Value> {
    const watcher = this.#client.watch(selector, options);
    return {
      ready: watcher.ready,
      cancel: () => watcher.cancel(),
      [Symbol.asyncDispose]: async () => watcher.cancel(),
      [Symbol.asyncIterator]: () => this.#events(watcher),
    };
  }

  /**
   * Reads the view into a map that stays current. If a value becomes invalid later, the map keeps
   * the last valid one and reports the error to `onInvalid`, or else as a process warning.
   */
  async live(options: LiveOptions = {}): Promise<LiveMap<Value>> {
    let onInvalid = this.#onInvalid;
    const map = await openLiveMap("", options, {
      store: new ClientKeySource(this.#client),
      closeSignal: this.#caller.closeSignal,
      decode: ({ key, value }) => this.#decodeOrSkip(key, value, onInvalid),
    });
    onInvalid ??= emitAsWarning;
    return map;
  }

  /**
   * Changes one value atomically. See `Kv.update`. A transform is not applied again to the parts that
   * `updater` returns unchanged, and the fields that the schema strips stay with their record.
   */
  async update(
    key: string,
    updater: Updater<Value, Input>,
    options?: UpdateOptions & TypedWriteOptions,
  ): Promise<UpdateResult<Value | undefined>> {
    const changeOne: MultiUpdater<Value, Input> = ([value]) =>
      whenResolved(updater(value), (change) => [change]);
    const result = await this.updateAll([key], changeOne, options);
    return { ...result, current: result.current[0] };
  }

  /** Changes several values atomically. See `Kv.updateAll`. */
  async updateAll(
    keys: readonly string[],
    updater: MultiUpdater<Value, Input>,
    options?: UpdateOptions & TypedWriteOptions,
  ): Promise<UpdateResult<readonly (Value | undefined)[]>> {
    const [hidden = this.#hidden, call] = splitOptions(options);
    // The result is decoded before the write, so that a schema cannot fail an update that took effect.
    const current: (Value | undefined)[] = [];
    const change = (pairs: Pairs) => run(this.#change({ keys, updater, hidden, current }, pairs));
    return { ...(await this.#client.kv.updateAll(keys, change, call)), current };
  }

  /** Runs an update's function, and returns the new texts. It writes their values to `current`. */
  *#change({ keys, updater, hidden, current }: Update, pairs: Pairs): Steps<Change<string>[]> {
    const roots: (Source | undefined)[] = [];
    for (const kv of pairs) {
      const read =
        kv && (yield* this.#named("read", kv.keyText, readForUpdate(this.#schema, kv.value)));
      roots.push(read && this.#origins.trace(this.#fullPrefix + kv.keyText, read.json, read.value));
    }
    const values = yield* this.#origins.lend(roots, updater);
    checkChanges(values, keys.length);
    const mergeAt = merge(this.#origins, { hidden, roots, values: values ?? [] });
    const former = pairs.map((kv) => kv?.text).join();
    const texts: Change<string>[] = [];
    for (const [at, key] of keys.entries()) {
      const [change, kv] = [values?.[at], pairs[at]];
      if (change === undefined || change === deleteKey) {
        texts[at] = change as Change<never>;
        current[at] = kv && !change ? yield* this.#decode(key, kv.value) : undefined;
      } else {
        const steps = this.#encode(key, () => mergeAt(at), former);
        const written = yield* this.#named("write", key, steps);
        texts[at] = written.text;
        current[at] = this.#origins.handOut(this.#fullPrefix + key, written);
      }
    }
    return texts;
  }

  /** Encodes the result of a merge with the stored text `former`. */
  *#encode(key: string, merged: () => Merged, former: string): Steps<Encoded & { text: string }> {
    const encoded = yield* encoder.encodeMerged(this.#schema, merged());
    this.#warn(key, encoded.lost);
    return { ...encoded, text: restoreDigits(toJson(encoded.json), former) };
  }

  async *#events(watcher: Watcher): AsyncGenerator<TypedEvent<Value>, void> {
    for await (const { type, kv, revision } of watcher) {
      const key = kv.keyText;
      if (type === "delete") yield { type, key, value: undefined, revision };
      else {
        const read = await this.#decodeOrSkip(key, kv.value, this.#onInvalid);
        if (read) yield { type, key, value: read.value, revision };
      }
    }
  }

  *#decode(key: string, bytes: Uint8Array, advice?: string): Steps<Value> {
    const read = yield* this.#named("read", key, readStored(this.#schema, bytes), advice);
    return this.#origins.handOut(this.#fullPrefix + key, read) as Value;
  }

  async #decodeOrSkip(key: string, bytes: Uint8Array, onInvalid: TypedOptions["onInvalid"]) {
    try {
      const advice = onInvalid ? "" : ". To skip such values, pass onInvalid to client.typed";
      return { value: await run(this.#decode(key, bytes, advice)) };
    } catch (error) {
      if (!onInvalid && isCachePeer(key, bytes)) return undefined;
      if (!onInvalid) throw error;
      invokeCallback(onInvalid, error as InvalidValueError);
      return undefined;
    }
  }

  /** Warns of the view's first write that drops hidden data. */
  #warn(key: string, dropped: tree.Pin | undefined): void {
    if (!dropped || this.#hasWarned) return;
    this.#hasWarned = true;
    emitAsWarning(
      `A write of ${JSON.stringify(this.#prefix + key)} drops stored data that the schema hides, in ${dropped.path.join(".") || "the value"}. Pass { hidden: "keep" } for an edit of the same record, or { hidden: "drop" } for a replacement. To move a record, use updateAll`,
    );
  }

  /** Runs `steps`, and names the key if they fail. */
  *#named<Out>(action: "read" | "write", key: string, steps: Steps<Out>, advice = ""): Steps<Out> {
    try {
      return yield* steps;
    } catch (cause) {
      throw new InvalidValueError(action, this.#prefix + key, cause, advice);
    }
  }
}

/** A shared cache registers under its service's name, which may also be a prefix of records. */
function isCachePeer(key: string, bytes: Uint8Array): boolean {
  const record = /^\{"address":"([^"]+:\d+)"\}$/.exec(toText(bytes));
  return record !== null && `/${key}`.endsWith(`/${record[1]}`);
}

/** Separates `hidden` from the other options. Invalid ones pass through, for `Kv` to refuse. */
function splitOptions<Options extends TypedWriteOptions>(options: Options | undefined) {
  if (!tree.isRecord(options) || !options.hidden) return [undefined, options] as const;
  const { hidden, ...others } = options as Options;
  if (hidden === "keep" || hidden === "drop") return [hidden, others] as const;
  throw invalidArgument('The option hidden must be "keep" or "drop"');
}
