// Decides when the guard stops each of the agent's processes.
//
// Only a `stop` process depends on the lease. The others stop because Portal was stopped, which the
// guard concludes from the time for which no agent has been running. The lease's deadline cannot show
// that, because it has long passed when an agent restarts without a quorum.

import type { CutOffPolicy } from "../../shared/model/cut-off-policy.ts";
import type { Deadline } from "../lease/deadline.ts";

type Times = Pick<Deadline, "stopAtMs" | "killAtMs">;

/** After this long without any agent process, Portal was stopped for good. */
export const maxUnattendedMs = 300_000;

/**
 * Returns the times for a process, which are infinite if it may keep running. `unattendedSinceMs` is
 * when the last agent process was found missing, and infinite while there is one.
 */
export function runDeadline(policy: CutOffPolicy, lease: Times, unattendedSinceMs: number): Times {
  if (policy === "stop") return lease;
  const graceMs = lease.killAtMs - lease.stopAtMs;
  const waitMs = { pinned: graceMs, "serve-on": maxUnattendedMs, "run-on": Infinity }[policy];
  const stopAtMs = Math.max(lease.stopAtMs, unattendedSinceMs + waitMs);
  return { stopAtMs, killAtMs: stopAtMs + graceMs };
}

/** Returns when the front door closes, given the policies of the living processes that have ports. */
export function doorDeadlineMs(
  policies: readonly CutOffPolicy[],
  lease: Times,
  unattendedSinceMs: number,
): number {
  const isServing = policies.includes("serve-on") || policies.includes("run-on");
  return runDeadline(isServing ? "serve-on" : "pinned", lease, unattendedSinceMs).stopAtMs;
}
