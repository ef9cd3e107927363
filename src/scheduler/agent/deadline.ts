// The deadline by which an agent's processes must be dead. The agent writes it to its data
// directory after each lease renewal, and the guard reads it. Times are on a clock that all
// processes of the machine share (`uptimeMs`), so they remain valid when the agent restarts.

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
  if (text === undefined) return undefined;
  try {
    const { bootId, stopAtMs, killAtMs, agent } = JSON.parse(text);
    const isValid =
      typeof bootId === "string" &&
      Number.isFinite(stopAtMs) &&
      Number.isFinite(killAtMs) &&
      Number.isInteger(agent?.pid) &&
      typeof agent?.startTime === "string";
    return isValid ? { bootId, stopAtMs, killAtMs, agent } : undefined;
  } catch {
    return undefined;
  }
}
