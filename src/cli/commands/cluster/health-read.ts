// The read that `portal endpoint health` and `portal cluster health` use to test a member.

import type { Client } from "../../../client/client.ts";
import type { CommandRun } from "../command-run.ts";

/**
 * Performs a linearizable read, which needs a leader and a quorum. "Permission denied" counts as
 * success, and other errors are thrown.
 */
export async function healthRead(client: Client, run: CommandRun): Promise<void> {
  const { hasReason } = await import("../../../client/errors.ts");
  try {
    await client.get("health", run.callOptions);
  } catch (error) {
    if (!hasReason(error, "permissionDenied")) throw error;
  }
}
