// Gives the single executable its V8 flags. V8 sizes its heap before any script runs, and the
// executable has no launcher script. Flags that are built in cannot follow a memory limit, and Node 20
// ignores them. The process therefore replaces itself with execv, which keeps the process ID that
// systemd and container runtimes watch.
//
// NODE_OPTIONS rejects --initial-old-space-size, so the flags go on the command line. Node repeats
// argv[0] in the place of a script's name, and stops reading options there. It reads them if argv[0]
// is itself an option. The original command line travels in a variable, so a Node that stopped doing
// this would only lose the flags.

import { readdirSync, readlinkSync } from "node:fs";
import { basename } from "node:path";
import { callLibc } from "../io/runtime/libc.ts";
import { setProcessName } from "../io/runtime/process-name.ts";

const variable = "PORTAL_RESTARTED";
const F_SETFD = 2;

/**
 * Restarts the process unless it has `flags` already. If that is impossible, it returns, and the
 * process continues with V8's defaults.
 */
export function restartWithFlags(flags: readonly string[], command: readonly string[]): void {
  if (flags.every((flag) => process.execArgv.includes(flag))) return;
  // Node has already taken over a parent's IPC channel, and a new Node would not find it.
  if (process.platform !== "linux" || process.send !== undefined) return;
  try {
    const words = [...flags, "--", ...command];
    const pointers = new BigInt64Array(words.length + 1);
    for (const [index, word] of words.entries())
      pointers[index] = BigInt(callLibc("strdup", Buffer.from(`${word}\0`)));
    keepDescriptors();
    process.env[variable] = JSON.stringify(command);
    callLibc("execv", Buffer.from(`${process.execPath}\0`), Buffer.from(pointers.buffer));
  } catch {
    // The addon cannot be unpacked, or /proc is not mounted.
  }
  delete process.env[variable];
}

/**
 * After a restart, restores the process's arguments and name, and returns its original command line.
 * Otherwise returns undefined.
 */
export function resumeAfterRestart(): readonly string[] | undefined {
  const saved = process.env[variable];
  if (saved === undefined) return undefined;
  delete process.env[variable];
  const command: [string, ...string[]] = JSON.parse(saved);
  const [name, ...args] = command;
  process.argv = [process.execPath, name, ...args];
  process.title = command.join(" ");
  setProcessName(basename(name), args);
  return command;
}

/**
 * Node marks the descriptors that it inherits as close-on-exec, including the standard streams. This
 * clears the mark on all but the event loops' anonymous ones. A few of Node's own pipes stay open too.
 */
function keepDescriptors(): void {
  for (const name of readdirSync("/proc/self/fd")) {
    try {
      if (readlinkSync(`/proc/self/fd/${name}`).startsWith("anon_inode:")) continue;
    } catch {
      continue; // This was the descriptor of the listing itself.
    }
    callLibc("fcntl", Number(name), F_SETFD, 0);
  }
}
