// Reads a process's CPU time and memory use, and the machine's steal time, from /proc. Linux only.
import { readFileSync } from "node:fs";

const ticksPerSecond = 100;

/** Returns the user and system CPU time of all threads of the process, in seconds. */
export function cpuSeconds(pid) {
  const text = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The command name is in parentheses and may contain spaces, so count the fields after it.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
}

/**
 * Returns the total steal time in seconds: the time in which the hypervisor kept this machine's
 * cores from running.
 */
export function stolenSeconds() {
  return Number(readFileSync("/proc/stat", "utf8").split(/\s+/)[8]) / ticksPerSecond;
}

/** Returns the resident memory in MiB: the total, the anonymous pages and the file-backed pages. */
export function memoryMegabytes(pid) {
  const text = readFileSync(`/proc/${pid}/status`, "utf8");
  const read = (name) =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB`, "m").exec(text)?.[1] ?? 0) / 1024;
  return { total: read("VmRSS"), anonymous: read("RssAnon"), file: read("RssFile") };
}
