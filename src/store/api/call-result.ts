// Sorts the status of a call into the results that load reports and the audit log distinguish.

import { Status, type StatusCode } from "../../base/status.ts";
import type { AuditRecord } from "../../wire/audit-record.ts";
import { EtcdErrors, findEtcdError, outOfService } from "../../wire/errors.ts";
import { appliedWithoutReply } from "../member/apply/apply-kv.ts";

export type CallResult = NonNullable<AuditRecord["result"]>;

/** The statuses whose code misleads. In etcd's protocol, the text identifies a status. */
const resultsByText: ReadonlyMap<string, CallResult> = new Map([
  [EtcdErrors.userEmpty.message, "refused"],
  [EtcdErrors.authFailed.message, "refused"],
  [EtcdErrors.authOldRevision.message, "refused"],
  [EtcdErrors.requestTooLarge.message, "refused"],
  [EtcdErrors.tooManyOperations.message, "refused"],
  [EtcdErrors.unhealthy.message, "failed"],
  [outOfService.message, "failed"],
  [appliedWithoutReply.size.message, "unknown"],
  [appliedWithoutReply.sort.message, "unknown"],
]);

/**
 * A call is "refused" for its credentials, a permission or a limit. The result is "unknown" if a
 * write with this status may have been applied.
 */
export function resultOf(code: StatusCode, message: string): CallResult {
  if (code === Status.OK) return "ok";
  const known = resultsByText.get(message);
  if (known !== undefined) return known;
  // The Lock and Election services keep only the text of a status.
  switch (findEtcdError(message)?.code ?? code) {
    case Status.PERMISSION_DENIED:
    case Status.UNAUTHENTICATED:
    case Status.RESOURCE_EXHAUSTED:
      return "refused";
    case Status.CANCELLED:
    case Status.DEADLINE_EXCEEDED:
    case Status.UNAVAILABLE:
    case Status.DATA_LOSS:
      return "unknown";
    default:
      return "failed";
  }
}
