// By when the processes of an agent must be dead: what the agent writes into its folder after each renewal of its
// lease, and the guard reads. On the clock that all processes of a machine share (src/io/time/suspend-aware-clock.ts), so that a
// restart does not matter.

export interface Deadline {
  /** Of this start of the machine: another one means that no process is left. */
  readonly bootId: string;
  /** Milliseconds on the machine's clock. An agent that is gone does not ask them to stop: then the guard does. */
  readonly stopAtMs: number;
  /** What lives then is killed. */
  readonly killAtMs: number;
  /** Who wrote it. */
  readonly agent: { readonly pid: number; readonly startTime: string };
}

export const DEADLINE_FILE = "deadline.json";

export function parseDeadline(text: string | undefined): Deadline | undefined {
  if (text === undefined) return undefined;
  try {
    const { bootId, stopAtMs, killAtMs, agent } = JSON.parse(text);
    const isWhole =
      typeof bootId === "string" &&
      Number.isFinite(stopAtMs) &&
      Number.isFinite(killAtMs) &&
      Number.isInteger(agent?.pid) &&
      typeof agent?.startTime === "string";
    return isWhole ? { bootId, stopAtMs, killAtMs, agent } : undefined;
  } catch {
    return undefined;
  }
}
