// Which process guards a data folder: written by the agent that has started it, read by both.

import type { ProcessIdentity } from "../../io/process/processes.ts";

export const GUARD_FILE = "guard.json";

export function parseGuard(text: string | undefined): ProcessIdentity | undefined {
  try {
    const { pid, startTime } = JSON.parse(text ?? "");
    const isWhole = Number.isInteger(pid) && typeof startTime === "string";
    return isWhole ? { pid, startTime } : undefined;
  } catch {
    return undefined;
  }
}
