// Sets the name under which pgrep, pidof, killall and ps show this process.

import { writeFileSync } from "node:fs";
import { basename } from "node:path";

/**
 * Sets the process name. The arguments stay visible, because scripts use them to distinguish
 * members.
 */
export function setProcessName(name: string, args: readonly string[]): void {
  const [shownPath = ""] = process.title.split(" ");
  const isShown = [process.argv0, shownPath].some((path) => basename(path) === name);
  if (!isShown) process.title = [name, ...args].join(" ");
  try {
    // Set the short name explicitly, because Node derives it from the first 15 bytes of the title.
    writeFileSync("/proc/self/comm", name);
  } catch {
    // Only Linux has this file.
  }
}
