// The contents of the limits file as plain data: rate limits and quotas for users, client addresses
// and key prefixes.

/** Selects the calls that a rule applies to. A call must match all three fields. */
export interface LimitScope {
  /** Matches keys with this prefix. "" matches all keys. */
  readonly prefix: string;
  /** A user name. "*" limits each user separately, and "" limits all users together. */
  readonly user: string;
  /** A client address. "*" limits each address separately, and "" limits all addresses together. */
  readonly client: string;
}

export interface RateRule extends LimitScope {
  /** Maximum number of keys written, and of ranges read, per second. Infinity means no limit. */
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
  /** Number of writes, and of reads, that are allowed at once after an idle period. */
  readonly writeBurst: number;
  readonly readBurst: number;
}

export interface QuotaRule {
  readonly prefix: string;
  /** Maximum number of keys under the prefix. */
  readonly keys: number;
}

export interface LimitRules {
  readonly rates: readonly RateRule[];
  readonly quotas: readonly QuotaRule[];
}
