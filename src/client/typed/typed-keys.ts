// A view of a prefix whose values are JSON that a Standard Schema checks.
//
// Invariant: the view can read whatever it has written. A write therefore validates the JSON that a
// reader will see, instead of the object that the caller passed.

import { isDeepStrictEqual } from "node:util";
import type { StandardSchemaV1 } from "@standard-schema/spec";
import { emitAsWarning, invokeCallback } from "../../base/async/invoke-callback.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { toJson } from "../../base/encoding/strict-json.ts";
import { checkSchema, validValue } from "../../base/options/check-message.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status } from "../../base/status.ts";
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

const rules = clientOptionRules<TypedOptions>("typed", { onInvalid: Kind.function });

/**
 * Checked JSON values under a prefix, created with `client.typed`. Keys omit the prefix. A value
 * that does not fit the schema fails the call with an `InvalidValueError`.
 */
export class TypedKeys<Value, Input = Value> {
  readonly #prefix: string;
  readonly #schema: StandardSchemaV1<Input, Value>;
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
    this.#onInvalid = rules.read(options)?.onInvalid;
    this.#caller = dependencies.caller;
  }

  /** Reads one value. Resolves to undefined if the key does not exist. */
  async get(key: string, options?: ReadOptions): Promise<Value | undefined> {
    return this.#valueOf(await this.#client.kv.get(key, options));
  }

  /** Checks a value and writes it. */
  async put(key: string, value: Input, options?: PutOptions): Promise<PutResult> {
    return this.#writeInOrder(this.#encode(key, value), options, ({ text }, call) =>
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

  /** Changes one value atomically. See `Kv.update`. */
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
      const changes = await updater(await Promise.all(pairs.map((kv) => this.#valueOf(kv))));
      checkChanges(changes, pairs.length);
      const texts: Change<string>[] = [];
      for (const [at, key] of keys.entries()) {
        const change = changes?.[at];
        if (change === undefined || change === deleteKey) {
          texts[at] = change === undefined ? undefined : deleteKey;
          current[at] = change === undefined ? await this.#valueOf(pairs[at]) : undefined;
        } else {
          const { text, value } = await this.#encode(key, change);
          texts[at] = text;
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
    return send((await turn)[0], { ...(options as Options), ...remaining() });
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

  /**
   * Prefers to store the schema's output, which fixes generated defaults and drops stripped fields.
   * If a transform makes the output read back differently, the input is stored instead.
   */
  #encode(key: string, input: Input): Encoded<Value> | Promise<Encoded<Value>> {
    const refuse = (cause: unknown) => {
      throw new InvalidValueError("write", this.#prefix + key, cause);
    };
    return this.#roundTrip(input, refuse, (given) =>
      this.#roundTrip(
        given.value,
        () => given,
        (output) => (isDeepStrictEqual(output.value, given.value) ? output : given),
      ),
    );
  }

  /** Checks the JSON of `value`. It is synchronous if the schema is, so that a put keeps its order. */
  #roundTrip(
    value: unknown,
    onInvalid: (cause: unknown) => Encoded<Value>,
    onValid: (encoded: Encoded<Value>) => Encoded<Value> | Promise<Encoded<Value>>,
  ): Encoded<Value> | Promise<Encoded<Value>> {
    try {
      const text = toJson(value);
      const result = this.#schema["~standard"].validate(JSON.parse(text));
      const finish = (done: Awaited<typeof result>) => onValid({ text, value: checkedValue(done) });
      return "then" in result
        ? Promise.resolve(result).then(finish).catch(onInvalid)
        : finish(result);
    } catch (cause) {
      return onInvalid(cause);
    }
  }
}

type Encoded<Value> = { readonly text: string; readonly value: Value };

function checkedValue<Value>(result: StandardSchemaV1.Result<Value>): Value {
  return validValue(result, Status.INVALID_ARGUMENT, "its JSON does not fit the schema");
}
