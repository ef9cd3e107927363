// Chooses the hint for "database space exceeded". The etcd API returns this error for both an
// exhausted quota and a full disk, but the remedies differ. If the error carries no cause, the
// member's status decides.

import type { MemberStatus } from "../../client/maintenance.ts";
import { hasFullDisk } from "../../operations/check/cluster-report.ts";

type Space = Pick<MemberStatus, "errors" | "dbSizeBytes" | "dbQuotaBytes">;

/**
 * Within this distance of the quota, the rejected request may itself have exceeded it, and the
 * alarm may not be raised yet.
 */
const maxRequestBytes = 10 * 1024 * 1024;
const forQuota =
  "run `portal du` to see what fills the store; then compact and defragment the store, restart Portal with --compact-when-full, or raise the server's --quota-backend-bytes; finish with `portal alarm disarm`";
const forDisk = "free space on the disk that holds the member's data directory";
export const fullDiskHint = `the disk is full (the quota is not the cause): ${forDisk}; writes then resume automatically`;

/** Returns the hint for a member's status. `space` is undefined if the status is unavailable. */
export function noSpaceHint(space: Space | undefined): string {
  if (hasFullDisk(space)) return fullDiskHint;
  if (space?.errors.some((error) => error.includes("NOSPACE"))) return forQuota;
  if (space !== undefined && space.dbSizeBytes + maxRequestBytes < space.dbQuotaBytes) {
    return fullDiskHint;
  }
  return `if \`portal alarm list\` shows NOSPACE, ${forQuota}; otherwise ${forDisk}`;
}
