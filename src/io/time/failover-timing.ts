// Decides how long a client with several endpoints waits for a member before it checks that member.

export const minPatienceMs = 200;
export const maxPatienceMs = 1_000;
/** How long a connection with a watch may be quiet before the member is probed. */
export const quietMs = 2_000;
/** Time limit for one search for a better member. It covers an election with the default timeouts. */
export const maxCheckMs = 6_000;

/**
 * Returns how long to wait for an answer that is needed within `limitMs`. A move takes two such
 * waits, which leaves more than half of the limit for an election and the retry.
 */
export function patienceFor(limitMs: number): number {
  return Math.min(maxPatienceMs, Math.max(minPatienceMs, limitMs / 6));
}
