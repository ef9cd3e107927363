// Reads the process table: each process's parent, group, session, start time and resource usage.
// Linux provides it in /proc, at about 10 µs per process. Other systems use `ps`.

import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { promisify } from "node:util";
import { marksIn } from "./marks.ts";

export interface ProcessRow {
  readonly pid: number;
  /** The process group ID, which is the PID of the group's leader. */
  readonly group: number;
  /**
   * The session ID. It is the group ID if the row comes from `ps`, which does not report sessions.
   */
  readonly session: number;
  readonly parent: number;
  /** The truncated name of the program. It is empty on systems without /proc. */
  readonly name: string;
  /** The marks that the process carries. See marks.ts. */
  readonly marks?: readonly string[];
  /** An opaque start time. Together with the PID, it identifies a process until the next reboot. */
  readonly startTime: string;
  /** CPU time of the process and of the children that it has reaped. */
  readonly cpuMs: number;
  /** Resident memory. Shared pages are counted for every process that maps them. */
  readonly memoryBytes: number;
}

const isLinux = process.platform === "linux";
/** /proc reports times in ticks of 10 ms (USER_HZ), regardless of the kernel's tick rate. */
const msPerTick = 10;
/** Number of processes that are read before yielding to the event loop. */
const filesPerYield = 100;
const maxListings = 4;

/** All live processes, indexed by their relations to other processes. Zombies are omitted. */
export interface ProcessTable {
  readonly byPid: ReadonlyMap<number, ProcessRow>;
  readonly byParent: ReadonlyMap<number, readonly ProcessRow[]>;
  readonly bySession: ReadonlyMap<number, readonly ProcessRow[]>;
  /** Undefined on systems where marks cannot be read. */
  readonly byMark: ReadonlyMap<string, readonly ProcessRow[]> | undefined;
}

export function tableOf(rows: readonly ProcessRow[], hasMarks = true): ProcessTable {
  return {
    byPid: new Map(rows.map((row) => [row.pid, row])),
    byParent: index(rows, ({ parent }) => [parent]),
    bySession: index(rows, ({ session }) => [session]),
    byMark: hasMarks ? index(rows, ({ marks = [] }) => marks) : undefined,
  };
}

/**
 * Reads the table. A process's marks are inherited when it starts, so they are reused from the
 * table `before` where possible.
 */
export async function readProcessTable(before?: ProcessTable): Promise<ProcessTable> {
  if (!isLinux) return tableOf(await readByPs(["-ax"]), false);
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

function index<Key>(rows: readonly ProcessRow[], keysOf: (row: ProcessRow) => readonly Key[]) {
  const found = new Map<Key, ProcessRow[]>();
  for (const row of rows) {
    for (const key of keysOf(row)) {
      const others = found.get(key);
      if (others) others.push(row);
      else found.set(key, [row]);
    }
  }
  return found;
}

/**
 * Returns false if the process has exited or its PID has been reused. Always returns true outside
 * Linux, where this cannot be checked synchronously.
 */
export function isSameProcess(pid: number, startTime: string): boolean {
  return !isLinux || readStat(pid)?.startTime === startTime;
}

/** Returns undefined if the process does not exist or is a zombie. */
export async function readProcessRow(pid: number): Promise<ProcessRow | undefined> {
  return isLinux ? readStat(pid) : (await readByPs(["-p", String(pid)]))[0];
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

/**
 * Returns an ID that changes with every boot. PIDs and start times are meaningful only within one
 * boot.
 */
export async function readBootId(): Promise<string> {
  if (isLinux) return readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
  const { stdout } = await promisify(execFile)("sysctl", ["-n", "kern.bootsessionuuid"]);
  return stdout.trim();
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

async function readByPs(selection: readonly string[]): Promise<ProcessRow[]> {
  const columns = ["pid=", "ppid=", "pgid=", "state=", "time=", "rss=", "lstart="];
  const args = [...selection, ...columns.flatMap((column) => ["-o", column])];
  const options = { maxBuffer: 16 * 1024 * 1024, env: { PATH: process.env.PATH, LC_ALL: "C" } };
  try {
    return parsePs((await promisify(execFile)("ps", args, options)).stdout);
  } catch (error) {
    // ps exits with 1 if no process matches.
    if ((error as { code?: unknown }).code === 1) return [];
    throw error;
  }
}

/** Parses lines of the form "PID PPID PGID STATE [[DD-]HH:]MM:SS[.CC] RSS START". */
export function parsePs(text: string): ProcessRow[] {
  const rows: ProcessRow[] = [];
  for (const line of text.split("\n")) {
    const match = /^\s*(\d+)\s+(\d+)\s+(\d+)\s+(\S+)\s+([\d:.-]+)\s+(\d+)\s+(\S.*?)\s*$/.exec(line);
    if (match === null || match[4]?.startsWith("Z")) continue;
    const [, pid, parent, group, , time = "", kb, startTime = ""] = match;
    const cpuMs = parseCpuTime(time);
    const memoryBytes = Number(kb) * 1_024;
    const relations = { parent: Number(parent), group: Number(group), session: Number(group) };
    rows.push({ pid: Number(pid), name: "", ...relations, startTime, cpuMs, memoryBytes });
  }
  return rows;
}

function parseCpuTime(text: string): number {
  const [clock = "", days = "0"] = text.split("-").reverse();
  const seconds = clock.split(":").reduce((sum, part) => sum * 60 + Number(part), 0);
  return Math.round((Number(days) * 86_400 + seconds) * 1_000);
}
