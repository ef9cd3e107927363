// Enforces the rates of the limits file with token buckets. A rule has one bucket for reads and one
// for writes, or one pair for each user or client if it uses "*". A call is charged to every rule
// that matches it, or to none if any of them lacks tokens.

import type { RateRule } from "../../../base/limits/limit-rules.ts";
import { TokenBucket } from "../../../base/limits/token-bucket.ts";
import { type EtcdError, limitReached } from "../../../wire/errors.ts";
import { type KeyUses, touches, worstCaseCount } from "./key-uses.ts";

/** Number of buckets in one rule at which full buckets are dropped. */
const maxBuckets = 10_000;

export class RateLimits {
  readonly #rules: readonly RuleBuckets[];

  constructor(rules: readonly RateRule[]) {
    this.#rules = rules.map((rule) => new RuleBuckets(rule));
  }

  /** Takes the tokens that the call needs. If it returns an error, it has taken none. */
  take(uses: KeyUses, user: string, client: string, nowMs: number): EtcdError | undefined {
    const due: [TokenBucket, number][] = [];
    for (const rule of this.#rules) {
      for (const isWrite of [true, false]) {
        const count = rule.count(uses, isWrite, user, client);
        if (count === 0) continue;
        const bucket = rule.bucket(isWrite, user, client, nowMs);
        if (!bucket.has(count, nowMs)) return rule.refusal(isWrite, user, client);
        due.push([bucket, count]);
      }
    }
    for (const [bucket, count] of due) bucket.take(count);
    return undefined;
  }
}

class RuleBuckets {
  readonly #rule: RateRule;
  readonly #buckets = new Map<string, TokenBucket>();
  #maxBuckets = maxBuckets;

  constructor(rule: RateRule) {
    this.#rule = rule;
  }

  /** Returns how many reads or writes this rule charges for the uses. */
  count(uses: KeyUses, isWrite: boolean, user: string, client: string): number {
    const rule = this.#rule;
    if ((isWrite ? rule.writesPerSecond : rule.readsPerSecond) === Number.POSITIVE_INFINITY) {
      return 0;
    }
    if (!fits(rule.user, user) || !fits(rule.client, client)) return 0;
    return worstCaseCount(uses, (use) => use.isWrite === isWrite && touches(use, rule.prefix));
  }

  bucket(isWrite: boolean, user: string, client: string, nowMs: number): TokenBucket {
    const { writesPerSecond, writeBurst, readsPerSecond, readBurst } = this.#rule;
    const owner = `${this.#rule.user === "*" ? user : ""}\0${this.#rule.client === "*" ? client : ""}`;
    const name = `${isWrite ? "w" : "r"}${owner}`;
    let bucket = this.#buckets.get(name);
    if (bucket !== undefined) return bucket;
    if (this.#buckets.size >= this.#maxBuckets) this.#forgetFull(nowMs);
    bucket = isWrite
      ? new TokenBucket(writesPerSecond, writeBurst, nowMs)
      : new TokenBucket(readsPerSecond, readBurst, nowMs);
    this.#buckets.set(name, bucket);
    return bucket;
  }

  refusal(isWrite: boolean, user: string, client: string): EtcdError {
    const { prefix, writesPerSecond, readsPerSecond } = this.#rule;
    const rate = isWrite ? `${writesPerSecond} writes` : `${readsPerSecond} reads`;
    const of = [
      this.#rule.user === "" ? "" : ` of user ${user}`,
      this.#rule.client === "" ? "" : ` of client ${client}`,
      prefix === "" ? "" : ` under ${JSON.stringify(prefix)}`,
    ];
    return limitReached(`exceeded ${rate} per second${of.join("")}`, "--limits-file");
  }

  #forgetFull(nowMs: number): void {
    for (const [name, bucket] of this.#buckets) {
      if (bucket.isFull(nowMs)) this.#buckets.delete(name);
    }
    this.#maxBuckets = Math.max(maxBuckets, 2 * this.#buckets.size);
  }
}

function fits(wanted: string, actual: string): boolean {
  return wanted === "" || (wanted === "*" ? actual !== "" : wanted === actual);
}
