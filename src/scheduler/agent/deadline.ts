// The deadline by which an agent's processes must be dead. The agent writes it to its data
// directory after each lease renewal, and the guard reads it. Times are on a clock that all
// processes of the machine share (`uptimeMs`), so they remain valid when the agent restarts.

import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import type { ProcessIdentity } from "../../io/process/processes.ts";

export interface Deadline {
  /** Boot in which the deadline was written. After a reboot, none of the processes is left. */
  readonly bootId: string;
  /**
   * When the guard asks the processes to stop if the agent is gone, in milliseconds on the
   * machine's clock.
   */
  readonly stopAtMs: number;
  /** When the guard kills all remaining processes. */
  readonly killAtMs: number;
  /** The agent process that wrote the deadline. */
  readonly agent: { readonly pid: number; readonly startTime: string };
}

export const deadlineFileName = "deadline.json";

export function parseDeadline(text: string | undefined): Deadline | undefined {
  const found: Partial<Deadline> = parseJsonObject(text) ?? {};
  const isValid =
    typeof found.bootId === "string" &&
    Number.isFinite(found.stopAtMs) &&
    Number.isFinite(found.killAtMs) &&
    Number.isInteger(found.agent?.pid) &&
    typeof found.agent?.startTime === "string";
  return isValid ? (found as Deadline) : undefined;
}

/**
 * Identifies the guard process of a data directory. The agent writes the file, and both the agent
 * and the guard read it.
 */
export const guardFileName = "guard.json";

export function parseGuard(text: string | undefined): ProcessIdentity | undefined {
  const { pid, startTime } = parseJsonObject(text) ?? {};
  const isValid = Number.isInteger(pid) && typeof startTime === "string";
  return isValid ? { pid: Number(pid), startTime } : undefined;
}
