// The deadline by which an agent's processes must be dead. The agent writes it to its data
// directory after each lease renewal, and the guard reads it. Times are on a clock that all
// processes of the machine share (`uptimeMs`), so they remain valid when the agent restarts.

import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import type { NetworkAddress } from "../../../io/net/network.ts";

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
  readonly member?: MemberWatch | undefined;
}

/** While these addresses of the only member are closed, the deadline is extended by the TTL. */
export interface MemberWatch {
  readonly addresses: readonly NetworkAddress[];
  readonly ttlMs: number;
}

/**
 * Derives the workers' deadline from the lease's expiry. A TTL of 20 s leaves 6 s for a graceful
 * stop and 1 s for the kill.
 */
export function workDeadline(safeUntilMs: number, ttlMs: number) {
  const killAtMs = safeUntilMs - Math.min(2_000, Math.max(200, ttlMs / 20));
  return { killAtMs, stopAtMs: killAtMs - Math.min(30_000, ttlMs * 0.3) };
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
