// Reads Linux's process table from /proc, at about 10 µs per process.

import { readdirSync, readFileSync } from "node:fs";
import { marksIn } from "./marks.ts";
import { type ProcessRow, type ProcessTable, type TableReader, tableOf } from "./process-table.ts";

/** /proc reports times in ticks of 10 ms (USER_HZ), regardless of the kernel's tick rate. */
const msPerTick = 10;
/** Number of processes that are read before yielding to the event loop. */
const filesPerYield = 100;
const maxListings = 4;

export const procTable: TableReader = {
  table: readTable,
  row: async (pid) => readStat(pid),
  isSameProcess: (pid, startTime) => readStat(pid)?.startTime === startTime,
  bootId: async () => readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim(),
};

async function readTable(before?: ProcessTable): Promise<ProcessTable> {
  const rows: ProcessRow[] = [];
  for await (const pid of eachPid()) {
    const row = readStat(pid);
    if (row === undefined) continue;
    const known = before?.byPid.get(pid);
    const marks = known?.startTime === row.startTime ? known.marks : undefined;
    rows.push({
      ...row,
      marks: marks ?? marksIn(readProcFile(pid, "environ"), readProcFile(pid, "limits")),
    });
  }
  return tableOf(rows);
}

/**
 * Yields every PID. /proc is listed repeatedly, because a single pass could miss both a daemon that
 * forks and exits meanwhile and its child.
 */
async function* eachPid(): AsyncGenerator<number, void> {
  const seen = new Set<number>();
  for (let listing = 0; listing < maxListings; listing++) {
    const pids = readdirSync("/proc")
      .map(Number)
      .filter((pid) => pid > 0 && !seen.has(pid));
    if (pids.length === 0) return;
    for (const pid of pids) {
      yield pid;
      if (seen.add(pid).size % filesPerYield === 0)
        await new Promise((resolve) => setImmediate(resolve));
    }
  }
}

/**
 * Returns undefined if the process has exited, or if the file belongs to another user and is not
 * readable.
 */
function readProcFile(pid: number, file: "stat" | "environ" | "limits"): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch (error) {
    const { code = "" } = error as NodeJS.ErrnoException;
    if (["ENOENT", "ESRCH", "EACCES", "EPERM"].includes(code)) return undefined;
    throw error;
  }
}

function readStat(pid: number): ProcessRow | undefined {
  const text = readProcFile(pid, "stat");
  return text === undefined ? undefined : parseStat(pid, text, pageBytes());
}

/**
 * Parses /proc/PID/stat. The program name is in parentheses, and may itself contain parentheses and
 * spaces.
 */
export function parseStat(pid: number, text: string, bytesPerPage: number): ProcessRow | undefined {
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const state = fields[0];
  if (state === "Z" || state === "X" || fields.length < 22) return undefined;
  const ticks = Number(fields[11]) + Number(fields[12]) + Number(fields[13]) + Number(fields[14]);
  return {
    pid,
    name: text.slice(text.indexOf("(") + 1, text.lastIndexOf(")")),
    parent: Number(fields[1]),
    group: Number(fields[2]),
    session: Number(fields[3]),
    startTime: fields[19] as string,
    cpuMs: ticks * msPerTick,
    memoryBytes: Number(fields[21]) * bytesPerPage,
  };
}

const measured: { pageBytes?: number } = {};

function pageBytes(): number {
  measured.pageBytes ??= readPageBytes();
  return measured.pageBytes;
}

function readPageBytes(): number {
  try {
    const kb = /^KernelPageSize:\s+(\d+) kB$/m.exec(
      readFileSync("/proc/self/smaps", "latin1"),
    )?.[1];
    return kb === undefined ? 4_096 : Number(kb) * 1_024;
  } catch {
    return 4_096;
  }
}
