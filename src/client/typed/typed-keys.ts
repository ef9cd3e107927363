// A view of a prefix whose values are JSON that a Standard Schema checks.
//
// Invariant: the view can read whatever it has written. A write therefore validates the JSON that a
// reader will see, instead of the object that the caller passed. `ValueEncoder` chooses that JSON.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { emitAsWarning, invokeCallback } from "../../base/async/invoke-callback.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { checkSchema } from "../../base/options/check-message.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { withoutIndex } from "../../base/options/ttl.ts";
import { type Bytes, parseJson } from "../bytes.ts";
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
} from "../kv/update.ts";
import type { DeleteOptions, PutOptions } from "../kv/write-requests.ts";
import { ClientKeySource, type KeyAccess } from "../watch/key-source.ts";
import { type LiveMap, type LiveOptions, openLiveMap } from "../watch/live-map.ts";
import type { Watcher, WatchOptions } from "../watch/watcher.ts";
import { digitRestorer } from "./large-integers.ts";
import { addOrigins, type Origins } from "./merge-update.ts";
import { checkedValue, run, type Steps, ValueEncoder } from "./value-encoder.ts";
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

const rules = clientOptionRules<TypedOptions>(
  "typed",
  { onInvalid: Kind.function },
  { ttl: { text: "pass ttlMs to each put", isFatal: () => true } },
);

/**
 * Checked JSON values under a prefix, created with `client.typed`. Keys omit the prefix. A value
 * that does not fit the schema fails the call with an `InvalidValueError`.
 */
export class TypedKeys<Value, Input = Value> {
  readonly #prefix: string;
  readonly #schema: StandardSchemaV1<Input, Value>;
  readonly #encoder: ValueEncoder<Value>;
  readonly #onInvalid: TypedOptions["onInvalid"];
  readonly #client: KeyAccess;
  readonly #caller: Caller;
  /** Settles when the writes that wait for an asynchronous check have been sent or have failed. */
  #unsent: Promise<void> | undefined;

  /** @internal `client` must have `prefix` as its namespace. */
  constructor(
    prefix: string,
    schema: StandardSchemaV1<Input, Value>,
    options: TypedOptions,
    dependencies: { readonly client: KeyAccess; readonly caller: Caller },
  ) {
    this.#client = dependencies.client;
    checkSchema(`The schema of "${prefix}"`, schema ?? null);
    this.#prefix = prefix;
    this.#schema = schema;
    this.#encoder = new ValueEncoder(schema);
    this.#onInvalid = rules.read(options)?.onInvalid;
    this.#caller = dependencies.caller;
  }

  /** Reads one value. Resolves to undefined if the key does not exist. */
  async get(key: string, options?: ReadOptions): Promise<Value | undefined> {
    return this.#valueOf(await this.#client.kv.get(key, options));
  }

  /** Checks a value and writes it. */
  async put(key: string, value: Input, options?: PutOptions): Promise<PutResult> {
    const encoded = this.#encode(key, this.#encoder.put(value));
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    return this.#writeInOrder(encoded, withoutIndex(options, arguments[3]), ({ text }, call) =>
      this.#client.kv.put(key, text, call),
    );
  }

  delete(selector: KeySelector, options?: DeleteOptions): Promise<DeleteResult> {
    return this.#writeInOrder(selector, options, (keys, call) =>
      this.#client.kv.delete(keys, call),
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
      const read = await this.#decode(kv.keyText, kv.value, this.#onInvalid);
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
      decode: ({ key, value }) => this.#decode(key, value, onInvalid),
    });
    onInvalid ??= emitAsWarning;
    return map;
  }

  /**
   * Changes one value atomically. See `Kv.update`. The parts that `updater` returns unchanged keep
   * their stored JSON. The fields that the schema strips are kept too, except in a nested object
   * that is an edited copy without an `id`.
   */
  async update(
    key: string,
    updater: Updater<Value, Input>,
    options?: UpdateOptions,
  ): Promise<UpdateResult<Value | undefined>> {
    const result = await this.updateAll([key], async ([value]) => [await updater(value)], options);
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
    const updateText: MultiUpdater<KeyValue, Bytes> = async (pairs) => {
      const values = await Promise.all(pairs.map((kv) => this.#valueOf(kv)));
      const bases = await Promise.all(
        pairs.map(
          (kv, at) =>
            kv &&
            this.#encode(kv.keyText, this.#encoder.base(parseJson(kv.value), values[at] as Value)),
        ),
      );
      const origins: Origins = new Map();
      for (const [at, base] of bases.entries()) if (base) addOrigins(origins, values[at], base);
      const changes = await updater(values);
      checkChanges(changes, pairs.length);
      const restoreDigits = digitRestorer(pairs.map((kv) => kv?.text).join());
      const texts: Change<string>[] = [];
      for (const [at, key] of keys.entries()) {
        const change = changes?.[at];
        if (change === undefined || change === deleteKey) {
          texts[at] = change === undefined ? undefined : deleteKey;
          current[at] = change === undefined ? await this.#valueOf(pairs[at]) : undefined;
        } else {
          const steps = this.#encoder.update({ bases, origins }, at, change);
          const { text, value } = await this.#encode(key, steps);
          texts[at] = restoreDigits(text, this.#prefix + key);
          current[at] = value;
        }
      }
      return texts;
    };
    return { ...(await this.#client.kv.updateAll(keys, updateText, options)), current };
  }

  /** Sends a write at once, unless its own check or that of an earlier write is still running. */
  async #writeInOrder<Checked, Options extends CallOptions, Result>(
    checked: Checked | Promise<Checked>,
    options: Options | undefined,
    send: (checked: Checked, options?: Options) => Promise<Result>,
  ): Promise<Result> {
    const earlier = this.#unsent;
    if (!earlier && !(checked instanceof Promise)) return send(checked, options);
    const ready = markHandled(Promise.all([checked, earlier]));
    const remaining = this.#caller.shareTimeLimit(options ?? {});
    const turn = this.#caller.waitFor("the schema", remaining(), () => ready);
    const unsent = Promise.allSettled([earlier, turn]).then(() => {
      if (this.#unsent === unsent) this.#unsent = undefined;
    });
    this.#unsent = unsent;
    const [value] = await turn;
    // A copy would turn invalid options, such as a bare TTL or a Date, into empty ones.
    if (options !== undefined && !isRecord(options)) return send(value, options ?? undefined);
    return send(value, { ...(options as Options), ...remaining() });
  }

  async *#events(watcher: Watcher): AsyncGenerator<TypedEvent<Value>, void> {
    for await (const { type, kv, revision } of watcher) {
      const key = kv.keyText;
      if (type === "delete") yield { type, key, value: undefined, revision };
      else {
        const read = await this.#decode(key, kv.value, this.#onInvalid);
        if (read) yield { type, key, value: read.value, revision };
      }
    }
  }

  async #valueOf(kv: KeyValue | undefined): Promise<Value | undefined> {
    return kv && (await this.#decode(kv.keyText, kv.value))?.value;
  }

  async #decode(key: string, bytes: Uint8Array, onInvalid?: TypedOptions["onInvalid"]) {
    try {
      return { value: checkedValue(await this.#schema["~standard"].validate(parseJson(bytes))) };
    } catch (cause) {
      const error = new InvalidValueError("read", this.#prefix + key, cause);
      if (!onInvalid) throw error;
      invokeCallback(onInvalid, error);
      return undefined;
    }
  }

  /** Runs the encoder. It is synchronous if the schema is, so that a put keeps its order. */
  #encode<Result>(key: string, steps: Steps<Result>): Result | Promise<Result> {
    const refuse = (cause: unknown) => {
      throw new InvalidValueError("write", this.#prefix + key, cause);
    };
    try {
      const result = run(steps);
      return result instanceof Promise ? result.catch(refuse) : result;
    } catch (cause) {
      return refuse(cause);
    }
  }
}
