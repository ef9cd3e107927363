// Programs give every time in milliseconds; a lease lives whole seconds.

/** What to ask for as a lease's time to live: never less than was given. `ttlMs` counts before the deprecated name. */
export function leaseSecondsOf(
  options: { readonly ttlMs?: number | undefined; readonly ttlSeconds?: number | undefined },
  defaultSeconds: number,
): number {
  const { ttlMs, ttlSeconds } = options;
  return typeof ttlMs === "number" ? Math.ceil(ttlMs / 1000) : (ttlSeconds ?? defaultSeconds);
}

/**
 * A bare number in the place of `{ ttlMs }` is seconds to some libraries and milliseconds to others, so it is neither here. As an
 * option by a name that nobody knows it gets its warning.
 */
export function ttlOptions<Options extends object>(given: Options): Options {
  return typeof given === "number" ? ({ "a bare number": given } as Options) : given;
}
