// So many calls per second, and no more.

import { TokenBucket } from "../../base/limits/token-bucket.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Call } from "../call/call.ts";
import type { Middleware } from "../call/middleware.ts";
import { PartRules } from "../part-rules.ts";

export interface RateLimitOptions {
  readonly perSecond: number;
  /** At once, after a quiet time. Default: as many as in a second. */
  readonly burst?: number;
  /** Calls with the same text share a limit, e.g. `(call) => call.headers["x-tenant"] ?? ""`. Default: each endpoint has its own. */
  readonly by?: (call: Call) => string | Promise<string>;
  readonly clock?: Clock;
}

/** Callers who stay away are forgotten; when so many are active, they share what is left of the oldest. */
const maxBuckets = 10_000;

const rules = new PartRules<RateLimitOptions>("rateLimit", {
  perSecond: Kind.number,
  burst: Kind.number,
  by: Kind.function,
  clock: Kind.object,
});

/** For a client or a server. Calls over the limit fail with RESOURCE_EXHAUSTED. */
export function rateLimit(given: RateLimitOptions): Middleware {
  const options = rules.read(given);
  const { perSecond, burst = Math.max(1, perSecond), clock = systemClock } = options;
  if (!(perSecond >= 0))
    throw new TypeError(`A rate limit needs perSecond, a number: it is ${perSecond}`);
  const by = options.by ?? ((call: Call) => `${call.service}/${call.endpoint}`);
  const buckets = new Map<string, TokenBucket>();

  return async (call, next) => {
    // As a promise, each call would have a limit of its own.
    const name = await by(call);
    const nowMs = clock.now();
    let bucket = buckets.get(name);
    if (bucket === undefined) {
      if (buckets.size >= maxBuckets) forgetOne(buckets, nowMs);
      bucket = new TokenBucket(perSecond, burst, nowMs);
      buckets.set(name, bucket);
    }
    if (!bucket.has(1, nowMs)) {
      const text = `More than ${perSecond} calls per second of ${name}: try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    bucket.take(1);
    return next();
  };
}

/** One that is full, since a new one would be the same; else the oldest. */
function forgetOne(buckets: Map<string, TokenBucket>, nowMs: number): void {
  let looked = 0;
  for (const [name, bucket] of buckets) {
    if (!bucket.isFull(nowMs) && ++looked < 100) continue;
    buckets.delete(name);
    return;
  }
}
