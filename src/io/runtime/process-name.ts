// The name under which pgrep, pidof, killall and ps know this process.

import { writeFileSync } from "node:fs";
import { basename } from "node:path";

/** The arguments stay in sight: scripts tell members apart by them. */
export function setProcessName(name: string, args: readonly string[]): void {
  if (basename(process.argv0) !== name) process.title = [name, ...args].join(" ");
  try {
    // The short name, which Node makes of the title's first 15 bytes.
    writeFileSync("/proc/self/comm", name);
  } catch {
    // Only Linux has one.
  }
}
