// Decides how long a client with several endpoints waits for a member before it checks that member.

export const minPatienceMs = 200;
export const maxPatienceMs = 1_000;
/** How long a connection with a watch may be quiet before the member is probed. */
export const quietMs = 2_000;
/** After this long, a search for a better member starts over. It covers a default election. */
export const maxCheckMs = 6_000;
/** Longest time for connecting to a distant member and probing it. gRPC allows 20 s for connecting. */
export const maxReachMs = 24_000;

/**
 * Returns how long to wait for an answer that is needed within `limitMs`. A move takes two such
 * waits, which leaves more than half of the limit for an election and the retry.
 */
export function patienceFor(limitMs: number): number {
  return Math.min(maxPatienceMs, Math.max(minPatienceMs, limitMs / 6));
}
