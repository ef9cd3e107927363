// Decides how long a member waits when it asks all its peers the same question. A short timeout would
// never let a distant peer answer, and a long one would let a frozen peer delay every repair. Each
// request therefore gets the long timeout, but a useful answer ends the wait for the slow peers.

import { firstMatch } from "../../base/async/concurrently.ts";
import type { Clock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";

export interface PeerTimeouts {
  readonly electionTimeoutMs: number;
  readonly requestTimeoutMs: number;
}

/**
 * Waits for all requests, or for `minWaitMs` and the first useful answer. Resolves to the answers in
 * the order of the requests, with undefined for those that have failed or are still in flight.
 */
export async function collectAnswers<Answer>(
  clock: Clock,
  minWaitMs: number,
  requests: readonly Promise<Answer>[],
  isUseful: (answer: Answer) => boolean,
): Promise<(Answer | undefined)[]> {
  const answers: (Answer | undefined)[] = requests.map(() => undefined);
  const recorded = requests.map(async (request, at) => (answers[at] = await request));
  await waitAtMost(clock, minWaitMs, Promise.allSettled(recorded));
  await firstMatch(recorded, (request) => request.then(isUseful));
  return [...answers];
}

/**
 * Returns the timeout of one request. A new TLS connection and its request take up to four round trips,
 * and a round trip may take an election timeout.
 */
export function peerTimeoutMs({ electionTimeoutMs, requestTimeoutMs }: PeerTimeouts): number {
  return Math.max(requestTimeoutMs, 4 * electionTimeoutMs);
}
