// The public interface of a group: a set of keys with one load function, whose values are shared by
// all peers.

import type { GivenBytes } from "../base/encoding/to-bytes.ts";
import type { Eviction } from "./cache/byte-cache.ts";
import type { GroupStats } from "./group-stats.ts";
import type { Load } from "./loader.ts";

/** The load function and the limits of a group. Every peer must use the same ones. */
export interface GroupOptions {
  /**
   * Loads a value that no peer has cached. Concurrent requests for a key, across all peers, share
   * one call.
   */
  readonly load: Load;
  /** Memory limit for the group in this process, of which an eighth is for copies. Defaults to 64 MiB. */
  readonly bytesMax?: number;
  /** The eviction policy. Defaults to "lru". */
  readonly eviction?: Eviction;
  /** How long values stay cached. By default, they stay until they are removed or evicted. */
  readonly ttlMs?: number;
  /**
   * How long a "not found" result stays cached. A value of 0 disables negative caching. Defaults to
   * 5,000, or to `ttlMs` if that is lower.
   */
  readonly notFoundTtlMs?: number;
  /** Time limit for one `load` call. Defaults to 30,000. */
  readonly loadTimeoutMs?: number;
  /**
   * Maximum number of loads and peer fetches in flight. Gets that would exceed it are rejected.
   * Defaults to 10,000.
   */
  readonly loadsMax?: number;
}

/** Lets the caller of `Group.get` stop waiting. */
export interface GetOptions {
  /**
   * Aborting this signal rejects the get with CANCELLED. The load continues, because other callers
   * may share it, and its result is cached.
   */
  readonly signal?: AbortSignal | undefined;
}

/** Controls the expiry of a value that `Group.set` caches. */
export interface SetOptions {
  /** How long the value stays cached. Defaults to the group's `ttlMs`. */
  readonly ttlMs?: number;
}

/**
 * A set of keys with one load function, whose values all peers share. Create one with
 * `GroupCache.group`.
 */
export interface Group {
  /** Identifies the group among the peers. */
  readonly name: string;
  /** The counters since the group was created, and the sizes of its two caches. */
  readonly stats: GroupStats;
  /** True once the group's cache has been closed. */
  readonly isClosed: boolean;
  /**
   * Returns the value, or undefined if there is none. The bytes belong to the cache and must not be
   * modified.
   *
   * Rejects with the error that `load` threw. If `load` ran in another process, the error is a
   * `StatusError` with the same message. Rejects with FAILED_PRECONDITION if it is called by a `load`
   * that the key itself is waiting for.
   */
  get(key: string, options?: GetOptions): Promise<Uint8Array | undefined>;
  /** Returns the value as a string. Rejects with DATA_LOSS if it is not valid UTF-8. */
  getText(key: string, options?: GetOptions): Promise<string | undefined>;
  /**
   * Returns the value parsed as JSON, as a new object on every call. Use `toJson` to produce such
   * values.
   */
  getJson<Value = unknown>(key: string, options?: GetOptions): Promise<Value | undefined>;
  /**
   * Caches a value that has just been written to the source that `load` reads. Resolves when no
   * peer returns an older value any more, with the exception that `remove` describes.
   *
   * If several sets of a key overlap, any of them may win. Prefer `remove` when there are many
   * writers.
   */
  set(key: string, value: GivenBytes, options?: SetOptions): Promise<void>;
  /** Caches `toJson(value)`. See `set`. */
  setJson(key: string, value: unknown, options?: SetOptions): Promise<void>;
  /**
   * Invalidates a key. Resolves when no reachable peer returns the previous value any more. An
   * unreachable peer stops returning it within `stalenessMs`.
   */
  remove(key: string): Promise<void>;
  /** Invalidates all keys of the group, in constant time. See `remove`. */
  removeAll(): Promise<void>;

  /** @deprecated Use `stats`. */
  readonly store: Pick<GroupStats, "main" | "copies">;
  /** @deprecated This field is internal to the peer protocol. */
  readonly epoch: number;
  /** @deprecated Use `get`. */
  serve(
    key: string,
    epoch: number,
  ): Promise<{
    /** The cached bytes, or undefined if the key has no value. */
    readonly value?: Uint8Array | undefined;
  }>;
  /** @deprecated Use `set` or `remove`. */
  apply(change: object): void;
  /** @deprecated Use `removeAll`, which also notifies the peers. */
  forgetAll(onlyCopies?: boolean): void;
  /** @deprecated Use `removeAll`. */
  learnEpoch(epoch: number): void;
  /** @deprecated Close the cache instead. */
  close(): void;
}
