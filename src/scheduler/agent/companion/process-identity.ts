// Recognizes the agent and its companions by pid and start time, because a pid alone can be reused.

import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import type { Processes, ProcessIdentity } from "../../../io/process/processes.ts";

/** Identifies the most recent agent process, even if it has not reached the store yet. */
export const agentProcessFileName = "agent-process.json";

export function parseIdentity(text: string | undefined): ProcessIdentity | undefined {
  const { pid, startTime } = parseJsonObject(text) ?? {};
  const isValid = Number.isInteger(pid) && typeof startTime === "string";
  return isValid ? { pid: Number(pid), startTime } : undefined;
}

export async function isAlive(identity: ProcessIdentity | undefined, processes: Processes) {
  return !!identity && (await processes.startTimeOf(identity.pid)) === identity.startTime;
}
