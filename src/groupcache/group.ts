// A group of keys as programs see it: one function that loads values, and the same answers in every process.

import type { GivenBytes } from "../base/encoding/to-bytes.ts";
import type { Eviction } from "./byte-cache.ts";
import type { GroupStats } from "./group-stats.ts";
import type { Load } from "./loader.ts";

export interface GroupOptions {
  /** Asked for a value that no peer has; once for all who want it at the same time, in the whole cluster. */
  readonly load: Load;
  /** What the group may take of this process's memory. Default 64 MiB. */
  readonly bytesMax?: number;
  /** Who goes when there is no more room. Default "lru". */
  readonly eviction?: Eviction;
  /** How long values are kept. Default: until they are removed, or others need the space. */
  readonly ttlMs?: number;
  /** How long it is remembered that `load` found nothing; 0: not at all. Default 5,000, `ttlMs` at most. */
  readonly notFoundTtlMs?: number;
  /** Default 30,000. */
  readonly loadTimeoutMs?: number;
  /** Values that may be on their way at the same time; gets for more are refused. Default 10,000. */
  readonly loadsMax?: number;
}

export interface SetOptions {
  /** Default: that of the group. */
  readonly ttlMs?: number;
}

export interface Group {
  readonly name: string;
  /** What was counted since the start, and what the two caches hold. */
  readonly stats: GroupStats;
  readonly isClosed: boolean;
  /**
   * The value, or undefined when there is none. Do not change the bytes: they are the cache's own. Rejects with what
   * `load` threw; when another process ran it, with a StatusError that has its text.
   */
  get(key: string): Promise<Uint8Array | undefined>;
  /** As `get`. Rejects with DATA_LOSS for a value that is not UTF-8. */
  getText(key: string): Promise<string | undefined>;
  /** As `getText`, parsed: an object of the caller's own each time. `toJson` writes such values. */
  getJson<Value = unknown>(key: string): Promise<Value | undefined>;
  /**
   * Gives the key a value, text or bytes, after it was written to where `load` reads. Resolves when no peer answers with an older one any
   * more; see `remove`. Of several at the same time any one may win: `remove` is better where there are many writers.
   */
  set(key: string, value: GivenBytes, options?: SetOptions): Promise<void>;
  /** As `set` of `toJson(value)`. */
  setJson(key: string, value: unknown, options?: SetOptions): Promise<void>;
  /**
   * Resolves when no peer answers with the value from before any more. A peer that can not be reached at the moment
   * forgets it a little later; docs/groupcache.md says when.
   */
  remove(key: string): Promise<void>;
  /** As `remove`, for all keys of the group. Takes the same time however many there are. */
  removeAll(): Promise<void>;

  /** @deprecated Use `stats`. */
  readonly store: Pick<GroupStats, "main" | "copies">;
  /** @deprecated Only peers have a use for it. */
  readonly epoch: number;
  /** @deprecated Use `get`. */
  serve(key: string, epoch: number): Promise<{ readonly value?: Uint8Array | undefined }>;
  /** @deprecated Use `set` or `remove`. */
  apply(change: object): void;
  /** @deprecated Use `removeAll`, which tells the peers. */
  forgetAll(onlyCopies?: boolean): void;
  /** @deprecated Use `removeAll`. */
  learnEpoch(epoch: number): void;
  /** @deprecated Close the cache. */
  close(): void;
}
