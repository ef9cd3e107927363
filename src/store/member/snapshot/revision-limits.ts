// The highest revisions at which a restored or adopted store may start, whatever format its data came in.
//
// Revisions are JavaScript numbers, which are exact below 2^53. Above that, consecutive writes would share a revision.
// A store must therefore start far enough below 2^53 to keep counting, and a bump must stop far enough below that
// limit for the backups of the bumped store to be accepted in turn. The smaller margin, 2^48 revisions, lasts for
// nine years at a million writes per second.

import { Status, StatusError } from "../../../base/status.ts";

const maxStartRevision = 2 ** 53 - 2 ** 48;
const maxBumpedRevision = 2 ** 52 - 1;

/** Throws OUT_OF_RANGE if a store at `revision` has too few exact revisions left. */
export function checkStartRevision(revision: number): void {
  if (revision <= maxStartRevision) return;
  throw new StatusError(
    Status.OUT_OF_RANGE,
    `the store's revision is above ${maxStartRevision}, too close to 2^53 for Portal to keep counting. Use a backup from before the revision was bumped, or copy the keys with \`portal migrate\`.`,
  );
}

/**
 * Returns the revision after `--bump-revision`, or throws OUT_OF_RANGE. `lastRevision` is that of the last change or
 * compaction. As in etcdutl, it is 0 for a store that has had neither.
 */
export function bumpedRevision(lastRevision: number, by: number): number {
  const maxBump = Math.max(0, maxBumpedRevision - lastRevision);
  if (by <= maxBump) return lastRevision + by;
  throw new StatusError(
    Status.OUT_OF_RANGE,
    `--bump-revision ${by} is too large: the revision must stay below 2^52, so this backup can be bumped by at most ${maxBump}`,
  );
}
