// Programs give every time in milliseconds; a lease lives whole seconds.

/** What to ask for as a lease's time to live: never less than was given. `ttlMs` counts before the deprecated name. */
export function leaseSecondsOf(
  options: { readonly ttlMs?: number | undefined; readonly ttlSeconds?: number | undefined },
  defaultSeconds: number,
): number {
  const { ttlMs, ttlSeconds } = options;
  return typeof ttlMs === "number" ? Math.ceil(ttlMs / 1000) : (ttlSeconds ?? defaultSeconds);
}
