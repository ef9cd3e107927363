// The entry point `portal-kv/express-rate-limit`, a store for express-rate-limit.
//
// A key holds the hits of its current window, and expires when the window ends. The first hit of each
// window gives it a new lease. A lease that was set only at the key's creation would be too short: a
// new window can begin in a key whose lease has not ended yet, and would then lose its hits.
//
// An update reads the key and then writes it. While no other process counts the same keys, the store
// knows what a key holds from its own last write, and skips the read. A wrong guess costs a failed
// write, which is dearer than a read, so it guesses only after a streak of keys that it had right.
//
// If a member's failure hides the outcome of a change, the store errs toward the limit. It repeats
// an increment once no earlier copy can be applied any more, and does not repeat a decrement.

import { invalidArgument } from "../client/errors.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import { ExpiringKeys, type Item, isReplyLost } from "./expiring-keys.ts";

/** The state of one key's current rate limit window. */
export interface RateLimitWindow {
  /** The number of hits that all processes have counted in this window. */
  readonly totalHits: number;
  /** When the window ends and the count starts again. */
  readonly resetTime: Date;
}

/** The limits of the map of last writes, which is cleared when it is full. */
const remembered = { maxKeys: 10_000, maxKeyLength: 256 };
const minStreak = 8;

/**
 * Counts the hits of one limiter under `express-rate-limit/NAME/`. It never closes the client.
 *
 * ```ts
 * app.use(rateLimit({ limit: 100, store: new PortalRateLimitStore(client, "api") }));
 * ```
 */
export class PortalRateLimitStore {
  /** The prefix of the keys, by which express-rate-limit distinguishes limiters. */
  readonly prefix: string;
  readonly #keys: ExpiringKeys;
  readonly #lastWritten = new Map<string, Item>();
  #streak = 0;
  #windowMs = 60_000;

  /** Stores with the same `name` share their counts, so each limiter needs its own. */
  constructor(client: KeyspaceClient, name: string) {
    this.prefix = `express-rate-limit/${encodeURIComponent(name)}/`;
    this.#keys = new ExpiringKeys(client, this.prefix);
    if (typeof name !== "string")
      throw invalidArgument('Cannot create the store: pass a name, as in (client, "login")');
  }

  /** Receives the limiter's settings. express-rate-limit calls it when the limiter is created. */
  init(options: {
    /** The length of a window, which starts with a key's first hit. */
    readonly windowMs: number;
  }): void {
    this.#windowMs = Number(options.windowMs);
  }

  /** Reads a key's window without counting a hit. Resolves to undefined if it has none. */
  async get(key: string): Promise<RateLimitWindow | undefined> {
    const item = await this.#keys.get(String(key));
    return item && windowOf(item);
  }

  /**
   * Counts a hit and resolves to its window. A key of another type, such as a numeric user ID, is
   * converted to a string.
   */
  async increment(key: string): Promise<RateLimitWindow> {
    const count = (item: Item | undefined) =>
      item ? add(item, 1) : { value: "1", expiresAtMs: Date.now() + this.#windowMs };
    const name = String(key);
    const last = this.#lastWritten.get(name);
    const isOpen = last !== undefined && last.expiresAtMs > Date.now();
    const guess = isOpen && this.#streak >= minStreak ? last : undefined;
    const options = { guess, mayApplyTwice: true };
    const item = (await this.#keys.update(name, this.#windowMs, count, options)) as Item;
    if (isOpen)
      this.#streak = item.pair?.version === Number(last.pair?.version) + 1 ? this.#streak + 1 : 0;
    if (this.#lastWritten.size >= remembered.maxKeys) this.#lastWritten.clear();
    if (name.length <= remembered.maxKeyLength) this.#lastWritten.set(name, item);
    return windowOf(item);
  }

  /** Takes back one hit. Does nothing if the window has ended or has no hits. */
  async decrement(key: string): Promise<void> {
    const uncount = (item: Item | undefined) => item && add(item, -1);
    await this.#keys.update(String(key), this.#windowMs, uncount).catch((error) => {
      if (!isReplyLost(error)) throw error;
    });
  }

  /** Deletes a key's count, so that its next hit starts a new window. */
  async resetKey(key: string): Promise<void> {
    await this.#keys.delete(String(key));
  }

  /** Deletes the counts of all keys of this limiter. */
  resetAll(): Promise<void> {
    return this.#keys.clear();
  }
}

function add({ value, expiresAtMs }: Item, hits: number): Item<string> {
  return { value: String(Math.max(0, Number(value.toString()) + hits)), expiresAtMs };
}

function windowOf({ value, expiresAtMs }: Item): RateLimitWindow {
  return { totalHits: Number(value.toString()), resetTime: new Date(expiresAtMs) };
}
