// An LRU cache of replies, bounded in bytes, with a TTL for each entry.

import { LRUCache } from "lru-cache";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Reply } from "../transport/transport.ts";

const maxBytes = 32 << 20;
/** Estimated overhead of an entry, excluding its key and body. */
const entryBytes = 256;

export class ReplyCache {
  readonly #replies: LRUCache<string, Reply>;

  constructor(clock: Clock = systemClock) {
    this.#replies = new LRUCache({
      maxSize: maxBytes,
      sizeCalculation: ({ body }, key) => entryBytes + key.length + body.length,
      perf: clock,
      ttlResolution: 0,
    });
  }

  get(key: string): Reply | undefined {
    return this.#replies.get(key);
  }

  set(key: string, reply: Reply, forMs: number): void {
    this.#replies.set(key, reply, { ttl: forMs });
  }
}
