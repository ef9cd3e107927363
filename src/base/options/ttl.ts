// Converts TTL options, and recognizes the forms that other libraries give them. The API takes
// milliseconds, but the TTL of a lease is a whole number of seconds.

/**
 * Returns the lease TTL to request, rounded up to whole seconds. `ttlMs` takes precedence over the
 * deprecated `ttlSeconds`.
 */
export function leaseSecondsOf(
  options: { readonly ttlMs?: number | undefined; readonly ttlSeconds?: number | undefined },
  defaultSeconds: number,
): number {
  const { ttlMs, ttlSeconds } = options;
  return typeof ttlMs === "number" ? Math.ceil(ttlMs / 1000) : (ttlSeconds ?? defaultSeconds);
}

/** The kind of the `ttlMs` option of a key. */
export const ttlKind = {
  wanted: "a positive number of milliseconds (Infinity for no expiry)",
  accepts: (value: unknown) => typeof value === "number" && value > 0,
};

/**
 * Returns true if the option would make a key expire in another library, such as `expireIn`, `EX`
 * or `expirationTtl`. The whole name must match, so that `throttle` and `tokenTtlMs` do not.
 */
export function isExpiryOption(name: string, value: unknown): boolean {
  return asksForExpiry(value) && expiryName.test(name.replace(/[-_]/g, ""));
}

/** Other libraries use 0 for "never". NaN counts, because it is a TTL whose computation failed. */
export function asksForExpiry(value: unknown): boolean {
  return Number.isNaN(value) || (Boolean(value) && value !== Number.POSITIVE_INFINITY);
}

/** `grantedTtlMs` identifies a `Lease` that was passed in place of `{ lease }`. */
const expiryName =
  /^(leaseid|((keep|granted|lease|initial)?ttl|timetolive|[ep]x|exp|p?expir(es?|y|ation)|life(time|span)|maxage|valid(for|until))(in|at|after|on|time|date|ttl)?(ms|milli(second)?s|s|secs?|seconds|minutes|hours|days)?)$/i;

/**
 * Drops the index that `values.map(put.bind(client, key))` passes as options, so that it is not
 * refused as a TTL. `next` is the argument after the options, which is then the array.
 */
export function withoutIndex<Options>(options: Options, next: unknown): Options {
  return typeof options === "number" && Array.isArray(next) ? ({} as Options) : options;
}
