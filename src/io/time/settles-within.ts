// A timeout for answers from the network that a blocked event loop cannot use up.

import type { Clock } from "./clock.ts";
import { waitAtMost } from "./delay.ts";

const slices = 4;

/**
 * Resolves to true as soon as `work` settles, or to false after `limitMs`. Node runs overdue timers
 * before it reads from sockets, so a single timer could overtake an answer that arrived while the
 * event loop was blocked. The wait is therefore split into slices, and a block uses up only one.
 */
export async function settlesWithin(
  clock: Clock,
  limitMs: number,
  work: Promise<unknown>,
): Promise<boolean> {
  const settled = work.then(
    () => true,
    () => true,
  );
  for (let slice = 0; slice < slices; slice++) {
    if (await waitAtMost(clock, limitMs / slices, settled)) return true;
  }
  return false;
}
