// Classifies store errors: which are not worth retrying, and which can be ignored during cleanup.

import { Status, StatusError } from "../../base/status.ts";
import { hasReason } from "../../client/index.ts";

/** Reports whether a retry would fail in the same way. */
export function isPermanent(error: unknown): boolean {
  if (!(error instanceof StatusError) || hasReason(error, "closed")) return true;
  const { INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED } = Status;
  return ([INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED] as number[]).includes(error.code);
}

/**
 * Awaits a cleanup step and ignores a closed client, because lease expiry then does the cleanup.
 */
export async function ignoreClosed(work: Promise<void>): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (!hasReason(error, "closed")) throw error;
  }
}
