// What is asked of a broker that is closed, as by a service that is about to end.

import { markHandled } from "../../base/async/mark-handled.ts";
import { Status, StatusError } from "../../base/status.ts";

/** Rejects with CANCELLED. Nobody has to wait for it: a message that comes too late does not end the process. */
export function refuseLate(action: string): Promise<never> {
  const error = new StatusError(Status.CANCELLED, `Cannot ${action}: the broker is closed`);
  return markHandled(Promise.reject(error));
}
