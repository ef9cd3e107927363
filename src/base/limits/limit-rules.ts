// What the limits file says, as plain data: rates and quotas of users, client addresses and key prefixes.

/** Which calls a rule is about: those that all of these fit. */
export interface LimitScope {
  /** Keys that begin with it; "": all keys. */
  readonly prefix: string;
  /** A user's name; "*": each user by itself; "": whoever calls. */
  readonly user: string;
  /** A client's address; "*": each by itself; "": wherever the call comes from. */
  readonly client: string;
}

export interface RateRule extends LimitScope {
  /** Keys that may be written, or ranges read, per second; Infinity: as many as you like. */
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
  /** What may come at once after a quiet time. */
  readonly writeBurst: number;
  readonly readBurst: number;
}

export interface QuotaRule {
  readonly prefix: string;
  /** That may lie under the prefix. */
  readonly keys: number;
}

export interface LimitRules {
  readonly rates: readonly RateRule[];
  readonly quotas: readonly QuotaRule[];
}
