// Presents a `LiveView` of one prefix as a read-only map of decoded values. Decoding may be
// asynchronous, so it happens before the view sees a batch. The map then changes synchronously, one
// whole transaction at a time.

import { listenForAbort, stopListening } from "../../base/async/abort.ts";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { clientOptionRules } from "../call-options.ts";
import { ClosedError, invalidArgument } from "../errors.ts";
import type { Entry, KeyChange, KeySource } from "./key-source.ts";
import { LiveView } from "./live-view.ts";

/** The change callback and the size limit of a `LiveMap`. */
export interface LiveOptions {
  /** Called with the changed keys after the map has changed, but not for its initial contents. */
  readonly onChange?: (keys: readonly string[]) => void;
  /** Maximum total size of the stored keys and values. Defaults to 256 MiB. */
  readonly maxBytes?: number;
}

/** A copy in memory of the keys under a prefix, which a watch keeps current. Keys omit the prefix. */
export interface LiveMap<Value> extends ReadonlyMap<string, Value>, AsyncDisposable {
  /** The store revision that the map reflects. */
  readonly revision: number;
  /** The error that prevents updates, such as a revoked permission or too much data. */
  readonly failure: unknown;
  /**
   * Waits until the map reflects a write under its prefix. Resolves to false if `timeoutMs` (5,000
   * by default) elapses or the map is closed first.
   */
  reaches(revision: number, timeoutMs?: number): Promise<boolean>;
  /** Stops the updates. Closing the client does that too. */
  close(): Promise<void>;
}

/** @internal */
export interface LiveMapDependencies<Value> {
  readonly store: KeySource;
  readonly closeSignal: AbortSignal;
  /** Resolves to undefined if the key should keep its previous value. */
  decode(entry: Entry): Promise<{ readonly value: Value } | undefined>;
}

const rules = clientOptionRules<LiveOptions>("live", {
  onChange: Kind.function,
  maxBytes: Kind.count,
});

/** @internal Resolves after the initial read, and rejects if that read fails. */
export async function openLiveMap<Value>(
  prefix: string,
  options: LiveOptions,
  dependencies: LiveMapDependencies<Value>,
): Promise<LiveMap<Value>> {
  if (typeof prefix !== "string")
    throw invalidArgument(
      'Cannot create a live map: pass the prefix as a string, such as "flags/"',
    );
  return new WatchedMap(prefix, rules.read(options), dependencies).opened;
}

class WatchedMap<Value> extends Map<string, Value> implements LiveMap<Value> {
  readonly #view: LiveView;
  readonly #closeSignal: AbortSignal;
  readonly #decoded = new WeakMap<Entry, { readonly value: Value } | undefined>();
  readonly #opening = withResolvers<this>();
  readonly #onClientClosed = () => void this.close();
  #isOpen = false;

  constructor(prefix: string, options: LiveOptions, dependencies: LiveMapDependencies<Value>) {
    super();
    const store = beforeEachPut(dependencies.store, async (entry) => {
      this.#decoded.set(entry, await dependencies.decode(entry));
    });
    this.#view = new LiveView(
      {
        prefixes: [prefix],
        ...(typeof options.maxBytes === "number" && { bytesMax: options.maxBytes }),
        onChange: (changes) => {
          const keys = this.#apply(prefix, changes);
          if (this.#isOpen && keys.length > 0) invokeCallback(options.onChange ?? undefined, keys);
        },
      },
      { store, onFailure: (error) => void (this.#isOpen || this.#stop(error)) },
    );
    void this.#view.ready.then(() => {
      this.#isOpen = true;
      this.#opening.resolve(this);
    });
    this.#closeSignal = dependencies.closeSignal;
    listenForAbort(this.#closeSignal, this.#onClientClosed);
  }

  get opened(): Promise<this> {
    return this.#opening.promise;
  }

  get revision(): number {
    return this.#view.revision;
  }

  get failure(): unknown {
    return this.#view.failure;
  }

  reaches(revision: number, timeoutMs?: number): Promise<boolean> {
    return this.#view.reaches(revision, timeoutMs);
  }

  close(): Promise<void> {
    return this.#stop(new ClosedError("Client"));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  toJSON(): Record<string, Value> {
    return Object.fromEntries(this);
  }

  override set(): never {
    throw new TypeError("Cannot change a live map: it is a copy. Write to the store instead");
  }

  override delete(): never {
    return this.set();
  }

  override clear(): never {
    return this.set();
  }

  #stop(reason: unknown): Promise<void> {
    this.#opening.reject(reason);
    stopListening(this.#closeSignal, this.#onClientClosed);
    return this.#view.close();
  }

  #apply(prefix: string, changes: readonly KeyChange[]): string[] {
    const keys = new Set<string>();
    for (const { type, entry } of changes) {
      const key = entry.key.slice(prefix.length);
      const decoded = this.#decoded.get(entry);
      if (decoded) super.set(key, decoded.value);
      if (decoded || (type === "delete" && super.delete(key))) keys.add(key);
    }
    return [...keys];
  }
}

/** Returns a source that awaits `prepare` for every entry with a value before it passes it on. */
function beforeEachPut(source: KeySource, prepare: (entry: Entry) => Promise<void>): KeySource {
  return {
    async read(prefixes) {
      const snapshot = await source.read(prefixes);
      for (const entry of snapshot.entries) await prepare(entry);
      return snapshot;
    },
    async *watch(prefix, revision, signal) {
      for await (const changes of source.watch(prefix, revision, signal)) {
        for (const { type, entry } of changes) if (type === "put") await prepare(entry);
        yield changes;
      }
    },
  };
}
