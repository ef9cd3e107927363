// Rejects calls on a closed broker, which are common while a service shuts down.

import { markHandled } from "../../base/async/mark-handled.ts";
import { Status, StatusError } from "../../base/status.ts";

/**
 * Rejects with CANCELLED. The promise is marked as handled, so a late publish that is not awaited
 * does not crash the process.
 */
export function rejectClosed(action: string): Promise<never> {
  const error = new StatusError(Status.CANCELLED, `Cannot ${action}: the broker is closed`);
  return markHandled(Promise.reject(error));
}
