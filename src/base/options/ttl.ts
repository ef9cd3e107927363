// Converts TTL options. The API takes milliseconds, but the TTL of a lease is a whole number of
// seconds.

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

/**
 * Turns a bare number that was passed instead of `{ ttlMs }` into an unknown option, so that it
 * causes a warning. The number is not used as a TTL, because it means seconds in some libraries and
 * milliseconds in others.
 */
export function ttlOptions<Options extends object>(given: Options): Options {
  return typeof given === "number" ? ({ "a bare number": given } as Options) : given;
}
