// Runs a group's `load` function with a timeout, and validates its result for caching.

import { orAborted } from "../base/async/abort.ts";
import { type GivenBytes, toBytes, typeName, viewAsBytes } from "../base/encoding/to-bytes.ts";
import { insteadOf, Kind, OptionRules } from "../base/options/option-rules.ts";
import { Status, StatusError } from "../base/status.ts";
import type { Clock } from "../io/time/clock.ts";

/** The application's function that loads a value on a cache miss. */
export type Load = (
  key: string,
  context: {
    /** Aborts when the load times out or the cache is closed. */
    readonly signal: AbortSignal;
  },
) => Promise<Loaded> | Loaded;

/**
 * The result of `load`: a value, a value with its own TTL, or undefined or null if the key has no
 * value.
 */
export type Loaded =
  | GivenBytes
  | {
      /** The bytes or text to cache. */
      readonly value: GivenBytes;
      /** How long this value stays cached. Defaults to the group's `ttlMs`. */
      readonly ttlMs?: number;
    }
  | undefined
  | null;

export interface LoaderOptions {
  readonly load: Load;
  readonly groupName: string;
  readonly timeoutMs: number;
}

export interface LoadedValue {
  readonly value: Uint8Array | undefined;
  /** The value's own TTL, or undefined to use the group's. */
  readonly ttlMs: number | undefined;
}

/**
 * Checks for extra properties. A database row with a column named "value" looks like a wrapped
 * result, and its other columns would be dropped silently.
 */
const loadedRules = new OptionRules(
  "the result of load (serialize objects with toJson)",
  { value: Kind.any, ttlMs: Kind.any },
  { ttl: insteadOf("ttlMs") },
);

export class Loader {
  readonly #options: LoaderOptions;
  readonly #clock: Clock;
  readonly #running = new Set<AbortController>();

  constructor(options: LoaderOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /**
   * Loads a value. Rejects with the error that the application's function threw, or with a
   * `StatusError`.
   */
  async load(key: string): Promise<LoadedValue> {
    const { load, groupName, timeoutMs } = this.#options;
    const abort = new AbortController();
    this.#running.add(abort);
    const timer = this.#clock.setTimer(timeoutMs, () => {
      const state = `load did not finish within ${timeoutMs} ms`;
      const text = `Cannot load ${describeKey(groupName, key)}: ${state}; see the option loadTimeoutMs`;
      abort.abort(new StatusError(Status.DEADLINE_EXCEEDED, text));
    });
    try {
      const { signal } = abort;
      const loaded = await orAborted(Promise.resolve(load(key, { signal })), signal);
      return this.#check(key, loaded);
    } finally {
      timer.cancel();
      this.#running.delete(abort);
    }
  }

  close(): void {
    for (const abort of this.#running) {
      abort.abort(new StatusError(Status.CANCELLED, "Cannot load: the cache was closed"));
    }
  }

  #check(key: string, loaded: Loaded): LoadedValue {
    if (loaded === undefined || loaded === null) return { value: undefined, ttlMs: undefined };
    const { groupName } = this.#options;
    const errorPrefix = `Cannot cache the result of load for ${describeKey(groupName, key)}`;
    const isWrapped =
      typeof loaded === "object" && "value" in loaded && viewAsBytes(loaded) === undefined;
    const { value, ttlMs } = isWrapped
      ? loadedRules.read(loaded)
      : { value: loaded, ttlMs: undefined };
    return { value: copyValue(value, errorPrefix), ttlMs: checkTtl(ttlMs, errorPrefix) };
  }
}

/**
 * Copies an application's value into new memory, so that later changes to the original do not
 * affect the cache. Throws INVALID_ARGUMENT if it is neither a well-formed string nor bytes.
 */
export function copyValue(value: unknown, errorPrefix: string): Uint8Array {
  return new Uint8Array(toBytes(value, errorPrefix));
}

/** Validates an optional TTL. Throws INVALID_ARGUMENT if it is not a number. */
export function checkTtl(ttlMs: number | undefined, errorPrefix: string): number | undefined {
  if (ttlMs === undefined || ttlMs === null) return undefined;
  if (typeof ttlMs === "number" && !Number.isNaN(ttlMs)) return ttlMs;
  const what = typeof ttlMs === "number" ? "NaN" : typeName(ttlMs);
  const text = `${errorPrefix}: its time to live is ${what}; pass a number of milliseconds`;
  throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

/** Formats a group and key for an error message, truncating long keys. */
export function describeKey(groupName: string, key: string): string {
  return JSON.stringify(`${groupName}/${key.length > 100 ? `${key.slice(0, 100)}...` : key}`);
}

/**
 * Returns a plain Uint8Array that owns its memory. Pooled Buffers and slices of received messages
 * would keep a larger buffer alive.
 */
export function detachBytes(value: Uint8Array): Uint8Array {
  const isPlain = Object.getPrototypeOf(value) === Uint8Array.prototype;
  return isPlain && value.length === value.buffer.byteLength ? value : new Uint8Array(value);
}
