// Turns a change in an instance's state into a short line for the agent's log and events, if the
// change is worth reporting.

import { releaseSlot } from "../shared/model/names.ts";
import type { InstanceFacts } from "./instance/types.ts";

export interface ChangeText {
  /** Kind of the event. It is also a structured field of the log line. */
  readonly kind: "started" | "ready" | "unready" | "restarting" | "stopping" | "failed";
  readonly level: "info" | "warn";
  readonly text: string;
}

export function describeChange(
  id: string,
  before: InstanceFacts | undefined,
  after: InstanceFacts,
): ChangeText | undefined {
  const why = after.message === "" ? "" : `: ${after.message}`;
  if (after.phase !== before?.phase) {
    if (after.phase === "backoff") {
      return { kind: "restarting", level: "warn", text: `${id}${why}` };
    }
    if (after.phase === "failed") {
      return { kind: "failed", level: "warn", text: `${id} has failed${why}` };
    }
    if (after.phase === "stopping") {
      // This phase without a process means that the instance has finished, which is logged
      // separately.
      const text = `stopping ${id}`;
      return after.pid === undefined ? undefined : { kind: "stopping", level: "info", text };
    }
  }
  if (after.pid !== undefined && after.pid !== before?.pid) {
    return { kind: "started", level: "info", text: `started ${id} (pid ${after.pid})` };
  }
  // A release command is always reported as unready, whatever its process does.
  if (id.endsWith(`/${releaseSlot}`)) return undefined;
  if (after.ready === (before?.ready ?? false)) return undefined;
  return after.ready
    ? { kind: "ready", level: "info", text: `${id} is ready` }
    : { kind: "unready", level: "warn", text: `${id} is not ready${why}` };
}
