// Reads a process's CPU time and memory use, and a disk's writes, from /proc. Linux only.
import { readdirSync, readFileSync, statSync } from "node:fs";

const ticksPerSecond = 100;
const sectorBytes = 512;

/** Returns the user and system CPU time of all threads of the process, in seconds. */
export function cpuSeconds(pid) {
  const text = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The command name is in parentheses and may contain spaces, so count the fields after it.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
}

/** Returns the CPU time of one thread in seconds. The default is the main thread. */
export function threadSeconds(pid, thread = pid) {
  return Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10) / 1e9;
}

/**
 * Returns the CPU time of the process's live threads in seconds. Unlike `cpuSeconds` it is not
 * rounded to 10 ms, but it omits the threads that have exited.
 */
export function liveThreadSeconds(pid) {
  return readdirSync(`/proc/${pid}/task`).reduce((sum, id) => sum + threadSeconds(pid, id), 0);
}

/**
 * Returns the bytes that all processes have written to the block device that holds `path`, or NaN
 * if there is none. /proc/PID/io is not used, because it charges a whole folio for one dirty block.
 */
export function diskWrittenBytes(path) {
  const { dev } = statSync(path);
  const [major, minor] = [(dev >> 8) & 0xfff, (dev & 0xff) | ((dev >> 12) & 0xfff00)];
  const fields = readFileSync("/proc/diskstats", "utf8")
    .split("\n")
    .map((line) => line.trim().split(/\s+/).map(Number))
    .find((line) => line[0] === major && line[1] === minor);
  return fields ? fields[9] * sectorBytes : Number.NaN;
}

/** Returns the resident memory in MiB: the total, the anonymous pages and the file-backed pages. */
export function memoryMegabytes(pid) {
  const text = readFileSync(`/proc/${pid}/status`, "utf8");
  const read = (name) =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB`, "m").exec(text)?.[1] ?? 0) / 1024;
  return { total: read("VmRSS"), anonymous: read("RssAnon"), file: read("RssFile") };
}
