// "database space exceeded" is all that etcd's API can say of a quota that is used up and of a disk that is full. What
// helps with one does nothing for the other, so where the refusal came without its cause, the member is asked.

import type { MemberStatus } from "../client/maintenance.ts";

type Space = Pick<MemberStatus, "errors" | "dbSizeBytes" | "dbQuotaBytes">;

/** So near to the quota, the refused request itself may have been too much; its alarm is still on its way. */
const maxRequestBytes = 10 * 1024 * 1024;
const forQuota = "compact and defragment the store, or raise --quota-backend-bytes of the server";
const forDisk = "make room on the disk of the member's data directory";
export const fullDiskHint = `the disk is full, not the store's quota: ${forDisk}; writes then go on by themselves`;

/** A status has its errors only as texts. */
export function hasFullDisk(status: Pick<MemberStatus, "errors"> | undefined): boolean {
  return status?.errors.some((error) => error.startsWith("the disk is full")) ?? false;
}

/** `space`: undefined when the member did not tell. */
export function noSpaceHint(space: Space | undefined): string {
  if (hasFullDisk(space)) return fullDiskHint;
  if (space?.errors.some((error) => error.includes("NOSPACE"))) return forQuota;
  if (space !== undefined && space.dbSizeBytes + maxRequestBytes < space.dbQuotaBytes) {
    return fullDiskHint;
  }
  return `if \`portal alarm list\` shows NOSPACE, ${forQuota}; else ${forDisk}`;
}
