// Runs a group's own function that loads values: in time, not too many at once, and with an outcome that can be kept.

import { orAborted } from "../base/async/or-aborted.ts";
import { type GivenBytes, toBytes, typeName, viewAsBytes } from "../base/encoding/to-bytes.ts";
import { LenientRules } from "../base/options/lenient-rules.ts";
import { Kind } from "../base/options/option-rules.ts";
import { Status, StatusError } from "../base/status.ts";
import type { Clock } from "../io/time/clock.ts";

/** What a program gives to load a value that no peer has. */
export type Load = (
  key: string,
  context: {
    /** Aborts when loading takes too long, and when the cache is closed. */
    readonly signal: AbortSignal;
  },
) => Promise<Loaded> | Loaded;

/** A value, one with a life of its own, or undefined or null: there is none. */
export type Loaded =
  | GivenBytes
  | { readonly value: GivenBytes; readonly ttlMs?: number }
  | undefined
  | null;

export interface LoaderOptions {
  readonly load: Load;
  readonly groupName: string;
  readonly timeoutMs: number;
}

export interface LoadedValue {
  readonly value: Uint8Array | undefined;
  /** Undefined: as the group says. */
  readonly ttlMs: number | undefined;
}

/** A row of a database that has a column "value" looks the same, and would lose its other columns. */
const loadedRules = new LenientRules("what load gives (write objects with toJson)", {
  value: Kind.any,
  ttlMs: Kind.any,
});

export class Loader {
  readonly #options: LoaderOptions;
  readonly #clock: Clock;
  readonly #running = new Set<AbortController>();

  constructor(options: LoaderOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** Rejects with whatever the program's function throws, or a StatusError. */
  async load(key: string): Promise<LoadedValue> {
    const { load, timeoutMs } = this.#options;
    const abort = new AbortController();
    this.#running.add(abort);
    const timer = this.#clock.setTimer(timeoutMs, () => {
      const state = `there is no answer after ${timeoutMs} ms`;
      abort.abort(
        this.#error(Status.DEADLINE_EXCEEDED, key, `${state}; see the option loadTimeoutMs`),
      );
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
    const cannot = `Cannot cache ${nameOf(groupName, key)} as load gave it`;
    const isWrapped =
      typeof loaded === "object" && "value" in loaded && viewAsBytes(loaded) === undefined;
    const { value, ttlMs } = isWrapped
      ? loadedRules.read(loaded)
      : { value: loaded, ttlMs: undefined };
    return { value: ownValue(value, cannot), ttlMs: checkTtl(ttlMs, cannot) };
  }

  #error(code: typeof Status.DEADLINE_EXCEEDED, key: string, why: string) {
    return new StatusError(code, `Cannot load ${nameOf(this.#options.groupName, key)}: ${why}`);
  }
}

/**
 * The bytes of what a program gives, in memory of their own: what it does with its value afterwards changes nothing.
 * Throws INVALID_ARGUMENT for what is no value.
 */
export function ownValue(value: unknown, cannot: string): Uint8Array {
  if (typeof value === "string" && /\p{Surrogate}/u.test(value)) {
    const text = `${cannot}: half a character is in its value; use toWellFormed()`;
    throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
  }
  return new Uint8Array(toBytes(value, cannot));
}

/** Throws INVALID_ARGUMENT for what is no time. */
export function checkTtl(ttlMs: number | undefined, cannot: string): number | undefined {
  if (ttlMs === undefined || ttlMs === null) return undefined;
  if (typeof ttlMs === "number" && !Number.isNaN(ttlMs)) return ttlMs;
  const what = typeof ttlMs === "number" ? "NaN" : typeName(ttlMs);
  const text = `${cannot}: its time to live is ${what}; give a number of milliseconds`;
  throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

/** For error texts: keys may be long. */
export function nameOf(groupName: string, key: string): string {
  return JSON.stringify(`${groupName}/${key.length > 100 ? `${key.slice(0, 100)}...` : key}`);
}

/** A plain Uint8Array that keeps no larger buffer alive, as small Buffers and received messages do. */
export function ownBytes(value: Uint8Array): Uint8Array {
  const isPlain = Object.getPrototypeOf(value) === Uint8Array.prototype;
  return isPlain && value.length === value.buffer.byteLength ? value : new Uint8Array(value);
}
