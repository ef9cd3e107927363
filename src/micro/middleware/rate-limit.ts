// Token-bucket rate limiting middleware.

import { TokenBucket } from "../../base/limits/token-bucket.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Call } from "../call/call.ts";
import type { Middleware } from "../call/middleware.ts";
import { ComponentRules } from "../component-rules.ts";

/** The token bucket of `rateLimit`, which counts within one process. */
export interface RateLimitOptions {
  /** The sustained number of calls per second for each key. */
  readonly perSecond: number;
  /** Maximum number of calls in a burst. Default: `perSecond`, but at least 1. */
  readonly burst?: number;
  /**
   * Returns a call's key, for example `(call) => call.headers["x-tenant"] ?? ""`. Calls with the
   * same key share a limit. Default: one limit per endpoint.
   */
  readonly by?: (call: Call) => string | Promise<string>;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
}

/** Maximum number of keys to track. Beyond this, a bucket is evicted for each new key. */
const maxBuckets = 10_000;

const rules = new ComponentRules<RateLimitOptions>("rateLimit", {
  perSecond: Kind.number,
  burst: Kind.number,
  by: Kind.function,
  clock: Kind.object,
});

/**
 * Returns client or server middleware that rejects calls over the limit with RESOURCE_EXHAUSTED.
 */
export function rateLimit(rawOptions: RateLimitOptions): Middleware {
  const options = rules.read(rawOptions);
  const { perSecond, burst = Math.max(1, perSecond), clock = systemClock } = options;
  if (!(perSecond >= 0))
    throw new TypeError(
      `A rate limit needs perSecond to be a number of at least 0, not ${perSecond}`,
    );
  const by = options.by ?? ((call: Call) => `${call.service}/${call.endpoint}`);
  const buckets = new Map<string, TokenBucket>();

  return async (call, next) => {
    // Await the key. A promise used as a key would give every call its own bucket.
    const name = await by(call);
    const nowMs = clock.now();
    let bucket = buckets.get(name);
    if (bucket === undefined) {
      if (buckets.size >= maxBuckets) evictOne(buckets, nowMs);
      bucket = new TokenBucket(perSecond, burst, nowMs);
      buckets.set(name, bucket);
    }
    if (!bucket.has(1, nowMs)) {
      const text = `More than ${perSecond} calls per second for ${name}: try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    bucket.take(1);
    return next();
  };
}

/**
 * Evicts a full bucket, which is equivalent to a new one. If the 100 oldest include none, evicts
 * the last of those.
 */
function evictOne(buckets: Map<string, TokenBucket>, nowMs: number): void {
  let scanned = 0;
  for (const [name, bucket] of buckets) {
    if (!bucket.isFull(nowMs) && ++scanned < 100) continue;
    buckets.delete(name);
    return;
  }
}
