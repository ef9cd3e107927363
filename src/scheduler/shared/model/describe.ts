// Formats exit statuses, sizes and durations for the messages of instances.

import { escapeLine } from "../../../base/text/escape-controls.ts";

import type { StateRecord } from "./records.ts";

/** Describes how a process ended, for example "exited with code 1". */
export function describeProcessEnd({
  exitCode,
  signal,
}: Pick<StateRecord, "exitCode" | "signal">): string {
  if (signal !== undefined) return `was terminated by ${signal}`;
  if (exitCode !== undefined) return `exited with code ${exitCode}`;
  return "exited with an unknown status after its agent restarted";
}

export function describeKill(graceMs: number): string {
  const what = `killed its processes, which were still running ${describeMs(graceMs)} after the request to stop`;
  return `${what}; handle stop.signal, or raise stop.timeoutMs`;
}

export function describeBytes(bytes: number): string {
  return `${(bytes / 1_048_576).toFixed(bytes < 10_485_760 ? 1 : 0)} MiB`;
}

/** Formats a duration, for example as "300 ms", "1.5 s" or "10 min". */
export function describeMs(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Number((ms / 1_000).toFixed(1))} s`;
  return `${Math.round(ms / 60_000)} min`;
}

const maxMessageLength = 2_000;

/**
 * Shortens text that an app can influence, and escapes its line breaks and other controls. The states
 * of all apps share transactions, so one huge message would keep the agent from reporting any.
 */
export function toMessage(text: string): string {
  const line = escapeLine(text.slice(0, maxMessageLength + 1));
  return line.length > maxMessageLength ? `${line.slice(0, maxMessageLength)}...` : line;
}
