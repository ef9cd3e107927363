// Reads the process table with `ps`, on macOS and other Unix systems without Linux's /proc.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { type ProcessRow, type TableReader, tableOf } from "./process-table.ts";

const columns = ["pid=", "ppid=", "pgid=", "state=", "time=", "rss=", "lstart=", "ucomm="];
/** The format of `lstart`, such as "Mon Jan  5 10:20:30 2026". */
const date = /\w{3} \w{3} +\d+ [\d:]{8} \d{4}/.source;
const linePattern = new RegExp(
  String.raw`^\s*(\d+)\s+(\d+)\s+(\d+)\s+(\S+)\s+([\d:.-]+)\s+(\d+)\s+(${date})(.*)$`,
);

export const psTable: TableReader = {
  table: async () => tableOf(await readByPs(["-ax"]), false),
  row: async (pid) => (await readByPs(["-p", String(pid)]))[0],
  isSameProcess: () => true,
  bootId: async () => (await outputOf("sysctl", ["-n", "kern.bootsessionuuid"])).trim(),
};

async function readByPs(selection: readonly string[]): Promise<ProcessRow[]> {
  try {
    return parsePs(await outputOf("ps", [...selection, ...columns.flatMap((one) => ["-o", one])]));
  } catch (error) {
    // ps exits with 1 if no process matches.
    if ((error as { code?: unknown }).code === 1) return [];
    throw error;
  }
}

async function outputOf(program: string, args: readonly string[]): Promise<string> {
  // The PATH of cron and of many services lacks /usr/sbin, where sysctl is.
  const PATH = [process.env.PATH, "/bin:/usr/bin:/usr/sbin:/sbin"].filter(Boolean).join(":");
  // ps prints local time, and a laptop changes its time zone while its processes keep running.
  const env = { PATH, LC_ALL: "C", TZ: "UTC0" };
  return (await promisify(execFile)(program, args, { maxBuffer: 16 * 1024 * 1024, env })).stdout;
}

/** Parses lines of the form "PID PPID PGID STATE [[DD-]HH:]MM:SS[.CC] RSS START NAME", in UTC. */
export function parsePs(text: string): ProcessRow[] {
  const rows: ProcessRow[] = [];
  for (const line of text.split("\n")) {
    const match = linePattern.exec(line);
    if (match === null || match[4]?.startsWith("Z")) continue;
    const [, pid, parent, group, , time = "", kb, start, name = ""] = match;
    rows.push({
      pid: Number(pid),
      name: name.trim(),
      parent: Number(parent),
      group: Number(group),
      session: Number(group),
      startTime: String(Date.parse(`${start} UTC`)),
      cpuMs: parseCpuTime(time),
      memoryBytes: Number(kb) * 1_024,
    });
  }
  return rows;
}

/** Converts a start time that an earlier release stored as `ps` printed it, in local time. */
export function upgradeStartTime(stored: string): string {
  return new RegExp(`^${date}$`).test(stored) ? String(Date.parse(stored)) : stored;
}

function parseCpuTime(text: string): number {
  const [clock = "", days = "0"] = text.split("-").reverse();
  const seconds = clock.split(":").reduce((sum, part) => sum * 60 + Number(part), 0);
  return Math.round((Number(days) * 86_400 + seconds) * 1_000);
}
