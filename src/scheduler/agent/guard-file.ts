// Identifies the guard process of a data directory. The agent writes the file, and both the agent
// and the guard read it.

import type { ProcessIdentity } from "../../io/process/processes.ts";

export const guardFileName = "guard.json";

export function parseGuard(text: string | undefined): ProcessIdentity | undefined {
  try {
    const { pid, startTime } = JSON.parse(text ?? "");
    const isValid = Number.isInteger(pid) && typeof startTime === "string";
    return isValid ? { pid, startTime } : undefined;
  } catch {
    return undefined;
  }
}
