// A view of a prefix whose values are JSON that a Standard Schema checks.
//
// Invariant: the view can read whatever it has written. A write therefore validates the JSON that a
// reader will see, instead of the object that the caller passed. `ValueEncoder` chooses that JSON.
//
// Several versions of an application can share a prefix, so a write keeps the stored data that this
// view's schema hides. An update has that data at hand. A put has it if its argument is an object that
// the view returned. A put of any other value reads the key first, but only if the client has seen hidden
// data in that key. Remembering the data instead would save a request, but an unrelated put could then
// restore a field long after its owner removed it.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { emitAsWarning, invokeCallback } from "../../base/async/invoke-callback.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { checkSchema } from "../../base/options/check-message.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { withoutIndex } from "../../base/options/ttl.ts";
import type { Bytes } from "../bytes.ts";
import { type CallOptions, clientOptionRules } from "../call-options.ts";
import type { Caller } from "../connection/caller.ts";
import { InvalidValueError, invalidArgument } from "../errors.ts";
import { allKeys, type KeyRange, type KeySelector } from "../kv/key-range.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { RangeOptions, ReadOptions } from "../kv/range-request.ts";
import type { DeleteResult, PutResult } from "../kv/results.ts";
import {
  type Change,
  checkChanges,
  deleteKey,
  type MultiUpdater,
  type UpdateOptions,
  type UpdateResult,
  type Updater,
  whenResolved,
} from "../kv/update.ts";
import type { DeleteOptions, PutOptions } from "../kv/write-requests.ts";
import { ClientKeySource, type KeyAccess } from "../watch/key-source.ts";
import { type LiveMap, type LiveOptions, openLiveMap } from "../watch/live-map.ts";
import type { Watcher, WatchOptions } from "../watch/watcher.ts";
import { restoreDigits } from "./large-integers.ts";
import { type Base, type Origins, trace, unmark } from "./origins.ts";
import { type Encoded, run, type Steps, ValueEncoder, type Written } from "./value-encoder.ts";
import { isRecord } from "./value-tree.ts";

export interface TypedOptions {
  /** Makes `list`, `watch` and `live` report an invalid stored value here and skip it. */
  readonly onInvalid?: (error: InvalidValueError) => void;
}

export interface TypedEntry<Value> {
  /** The key without the view's prefix. */
  readonly key: string;
  readonly value: Value;
  /** The revision at which the key was last modified. */
  readonly revision: number;
}

export type TypedEvent<Value> =
  | ({ readonly type: "put" } & TypedEntry<Value>)
  | ({ readonly type: "delete" } & TypedEntry<undefined>);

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
  readonly partialKeys: Set<string>;
}

const rules = clientOptionRules<TypedOptions>(
  "typed",
  { onInvalid: Kind.function },
  { ttl: { text: "pass ttlMs to each put", isFatal: () => true } },
);

/** A client that has seen hidden data in this many keys assumes that every key has some. */
const maxPartialKeys = 10_000;

/**
 * Checked JSON values under a prefix, created with `client.typed`. Keys omit the prefix. A value
 * that does not fit the schema fails the call with an `InvalidValueError`.
 */
export class TypedKeys<Value, Input = Value> {
  readonly #prefix: string;
  readonly #encoder: ValueEncoder<Value>;
  readonly #onInvalid: TypedOptions["onInvalid"];
  readonly #client: KeyAccess;
  readonly #caller: Caller;
  /** Settles when the calls that wait for an asynchronous check have been sent or have failed. */
  #unsent: Promise<void> | undefined;
  /** For each key, the last of those calls. `allKeys` stands for any other selector. */
  readonly #unsentByKey = new Map<unknown, Promise<void>>();
  /** The full names of the keys in which any view of this client has seen hidden data. */
  readonly #partialKeys: Set<string>;
  readonly #fullPrefix: string;
  /** The objects that this view returned without some of their stored data. */
  readonly #origins = new WeakMap() as Origins;
  #hasWarned = false;

  /** @internal `client` must have `prefix` as its namespace. */
  constructor(
    prefix: string,
    schema: StandardSchemaV1<Input, Value>,
    options: TypedOptions,
    dependencies: TypedKeysDependencies,
  ) {
    this.#partialKeys = dependencies.partialKeys;
    this.#fullPrefix = dependencies.namespace + prefix;
    this.#client = dependencies.client;
    checkSchema(`The schema of "${prefix}"`, schema ?? null);
    this.#prefix = prefix;
    this.#encoder = new ValueEncoder(schema);
    this.#onInvalid = rules.read(options)?.onInvalid;
    this.#caller = dependencies.caller;
  }

  /** Reads one value. Resolves to undefined if the key does not exist. */
  async get(key: string, options?: ReadOptions): Promise<Value | undefined> {
    const kv = await this.#afterWrites([key], options, (call) => this.#client.kv.get(key, call));
    return kv && run(this.#decode(kv.keyText, kv.value));
  }

  /**
   * Checks a value and writes it. If it is a value that the view has read, or an edited copy of the
   * key's value, it keeps the stored data that the schema hides. Any other value replaces the key's.
   */
  async put(key: string, value: Input, options?: PutOptions): Promise<PutResult> {
    const origin = this.#origins.get(value);
    const encoded = run(this.#encodePut(key, value, origin));
    const isPartial =
      this.#partialKeys.has(this.#fullPrefix + key) || this.#partialKeys.size >= maxPartialKeys;
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    const given = withoutIndex(options, arguments[3]);
    return this.#inOrder([key], encoded, given, (call, fresh) => {
      // Invalid options, such as a bare TTL, go straight to the put, which refuses them.
      const reads = isPartial && !origin && Object(value) === value && isRecord(call ?? {});
      const revise = async (stored: Uint8Array) => {
        // A put can always replace an invalid value.
        const read = await (async () => run(this.#encoder.read(stored, false)))().catch(() => {});
        return (await run(this.#encodePut(key, value, read?.base, fresh))).text;
      };
      return this.#client.kv.putRevised(key, fresh.text, call, reads ? revise : undefined);
    });
  }

  delete(selector: KeySelector, options?: DeleteOptions): Promise<DeleteResult> {
    const key = typeof selector === "string" ? selector : allKeys;
    return this.#inOrder([key], undefined, options, (call) =>
      this.#client.kv.delete(selector, call),
    );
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
   * Changes one value atomically. See `Kv.update`. The parts that `updater` returns unchanged keep
   * their stored JSON, and the stored data that the schema hides stays with its object.
   */
  async update(
    key: string,
    updater: Updater<Value, Input>,
    options?: UpdateOptions,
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
    options?: UpdateOptions,
  ): Promise<UpdateResult<readonly (Value | undefined)[]>> {
    // The result is decoded before the write, so that a schema cannot fail an update that took effect.
    const current: (Value | undefined)[] = [];
    const updateText: MultiUpdater<KeyValue, Bytes> = (pairs) =>
      run(this.#change(keys, pairs, updater, current));
    const result = await this.#afterWrites(keys, options, (call) =>
      this.#client.kv.updateAll(keys, updateText, call),
    );
    return { ...result, current };
  }

  /** Runs an update's function, and returns the new texts. It writes their values to `current`. */
  *#change(
    keys: readonly string[],
    pairs: readonly (KeyValue | undefined)[],
    updater: MultiUpdater<Value, Input>,
    current: unknown[],
  ): Steps<Change<string>[]> {
    const [origins, marked] = [new Map() as Origins, new Set<unknown>()];
    const [bases, values]: [(Base | undefined)[], unknown[]] = [[], []];
    for (const kv of pairs) {
      const read =
        kv && (yield* this.#named("read", kv.keyText, this.#encoder.read(kv.value, true)));
      bases.push(read?.base);
      values.push(
        read?.base && trace(origins, read.value, read.base, read.isPartial ? marked : undefined),
      );
    }
    let changes: readonly Change<Input>[] | undefined;
    try {
      changes = yield updater(values as Value[]);
    } finally {
      if (marked.size > 0) unmark(origins, marked.add(changes));
    }
    checkChanges(changes, pairs.length);
    const texts: Change<string>[] = [];
    for (const [at, key] of keys.entries()) {
      const change = changes?.[at];
      if (change === undefined || change === deleteKey) {
        texts[at] = change === undefined ? undefined : deleteKey;
        current[at] = change === undefined ? bases[at]?.read : undefined;
      } else {
        const steps = this.#encoder.update({ bases, origins }, at, change);
        const encoded = yield* this.#named("write", key, steps);
        texts[at] = this.#textOf(key, encoded, bases);
        current[at] = encoded.value;
      }
    }
    return texts;
  }

  /** Encodes a put, and adds the hidden data that belongs to `value` if it is a copy of `base`. */
  *#encodePut(
    key: string,
    value: Input,
    base?: Base,
    fresh?: Encoded<Value>,
  ): Steps<Encoded<Value>> {
    fresh ??= yield* this.#named("write", key, this.#encoder.put(value));
    if (!base) return fresh;
    const steps = this.#encoder.putCopy(fresh, value, base, this.#origins);
    return { ...fresh, text: this.#textOf(key, yield* this.#named("write", key, steps), [base]) };
  }

  /** Sends a read or an update at once, unless a call on one of its keys is unsent. */
  #afterWrites<Options extends CallOptions, Result>(
    keys: readonly string[],
    options: Options | undefined,
    send: (options?: Options) => Promise<Result>,
  ): Promise<Result> {
    // Other keys do not count, because an asynchronous schema may read them.
    const mustWait =
      this.#unsent && [allKeys, keys].flat().some((key) => this.#unsentByKey.has(key));
    return mustWait ? this.#inOrder([keys].flat(), undefined, options, send) : send(options);
  }

  /** Sends a call at once, unless its own check or that of an earlier write is still running. */
  async #inOrder<Checked, Options extends CallOptions, Result>(
    keys: readonly unknown[],
    checked: Checked | Promise<Checked>,
    options: Options | undefined,
    send: (options: Options | undefined, checked: Checked) => Promise<Result>,
  ): Promise<Result> {
    const earlier = this.#unsent;
    if (!earlier && !(checked instanceof Promise)) return send(options, checked);
    const ready = markHandled(Promise.all([checked, earlier]));
    const remaining = this.#caller.shareTimeLimit(options ?? {});
    const turn = this.#caller.waitFor("the schema", remaining(), () => ready);
    const unsent = Promise.allSettled([earlier, turn]).then(() => {
      if (this.#unsent === unsent) this.#unsent = undefined;
      for (const key of keys)
        if (this.#unsentByKey.get(key) === unsent) this.#unsentByKey.delete(key);
    });
    this.#unsent = unsent;
    for (const key of keys) this.#unsentByKey.set(key, unsent);
    const [value] = await turn;
    // A copy would turn invalid options, such as a bare TTL or a Date, into empty ones.
    if (options !== undefined && !isRecord(options)) return send(options ?? undefined, value);
    return send({ ...(options as Options), timeoutMs: remaining().timeoutMs }, value);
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

  /** Reads a value for the application, and prepares for a put of it if it lacks stored data. */
  *#decode(key: string, bytes: Uint8Array, advice?: string): Steps<Value> {
    const { value, base } = yield* this.#named(
      "read",
      key,
      this.#encoder.read(bytes, false),
      advice,
    );
    if (base) trace(this.#origins, value, base);
    if (base && this.#partialKeys.size < maxPartialKeys)
      this.#partialKeys.add(this.#fullPrefix + key);
    return value;
  }

  async #decodeOrSkip(key: string, bytes: Uint8Array, onInvalid: TypedOptions["onInvalid"]) {
    try {
      const advice = onInvalid ? "" : ". To skip such values, pass onInvalid to client.typed";
      return { value: await run(this.#decode(key, bytes, advice)) };
    } catch (error) {
      if (!onInvalid) throw error;
      invokeCallback(onInvalid, error as InvalidValueError);
      return undefined;
    }
  }

  /** Returns the text to store. It warns of the first write that drops hidden data. */
  #textOf(key: string, { text, dropped }: Written, bases: readonly (Base | undefined)[]): string {
    if (dropped && !this.#hasWarned) {
      this.#hasWarned = true;
      emitAsWarning(
        `A write of ${JSON.stringify(this.#prefix + key)} drops stored data that the schema hides, in ${dropped.join(".") || "the value"}. If another version needs that data, use update with spread copies, or let the schema pass it through`,
      );
    }
    return restoreDigits(text, bases.map((base) => base?.text).join(), this.#prefix + key);
  }

  /** Runs the steps of the encoder, and names the key if they fail. */
  *#named<Result>(
    action: "read" | "write",
    key: string,
    steps: Steps<Result>,
    advice?: string,
  ): Steps<Result> {
    try {
      return yield* steps;
    } catch (cause) {
      throw new InvalidValueError(action, this.#prefix + key, cause, advice);
    }
  }
}
