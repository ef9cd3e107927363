// What the operating system says of other processes: who belongs to which group, since when they run, what they use.
// From /proc on Linux, where one process costs some ten microseconds; from `ps` elsewhere.

import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { promisify } from "node:util";
import { marksIn } from "./marks.ts";

export interface ProcessRow {
  readonly pid: number;
  /** Of its process group: the pid of the one that founded it. */
  readonly group: number;
  /** The same of its session; where `ps` does not tell, its group. */
  readonly session: number;
  readonly parent: number;
  /** Of its program, cut short; empty without /proc. */
  readonly name: string;
  /** See process-marks.ts. */
  readonly marks?: readonly string[];
  /** Opaque; with the pid it names one process of this boot. */
  readonly startTime: string;
  /** Of its own and of children that ended and were waited for. */
  readonly cpuMs: number;
  /** Resident; pages that processes share count for each. */
  readonly memoryBytes: number;
}

const isLinux = process.platform === "linux";
/** /proc counts in these, whatever the kernel's own tick is. */
const msPerTick = 10;
/** So many files are read before others get a turn. */
const filesPerYield = 100;
const maxListings = 4;

/** All processes that live, by what ties them to others. Ended ones that nobody has waited for (zombies) are left out. */
export interface ProcessTable {
  readonly byPid: ReadonlyMap<number, ProcessRow>;
  readonly byParent: ReadonlyMap<number, readonly ProcessRow[]>;
  readonly bySession: ReadonlyMap<number, readonly ProcessRow[]>;
  /** Undefined where the system does not tell. */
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

/** Marks are inherited at birth, so those of processes in the table `before` are not read again. */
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

/** Listed more than once: a daemon that forks and ends meanwhile would be missed, and its child with it. */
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

/** Whether the pid has gone to nobody else, as far as that can be told without waiting. */
export function isSameProcess(pid: number, startTime: string): boolean {
  return !isLinux || readStat(pid)?.startTime === startTime;
}

/** Undefined when there is no such process, or only a zombie. */
export async function readProcessRow(pid: number): Promise<ProcessRow | undefined> {
  return isLinux ? readStat(pid) : (await readByPs(["-p", String(pid)]))[0];
}

/** Undefined for a process that has ended, and what others' processes keep to themselves. */
function readProcFile(pid: number, file: "stat" | "environ" | "limits"): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch (error) {
    const { code = "" } = error as NodeJS.ErrnoException;
    if (["ENOENT", "ESRCH", "EACCES", "EPERM"].includes(code)) return undefined;
    throw error;
  }
}

/** Another one after every start of the machine: pids and start times mean nothing without it. */
export async function readBootId(): Promise<string> {
  if (isLinux) return readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
  const { stdout } = await promisify(execFile)("sysctl", ["-n", "kern.bootsessionuuid"]);
  return stdout.trim();
}

function readStat(pid: number): ProcessRow | undefined {
  const text = readProcFile(pid, "stat");
  return text === undefined ? undefined : parseStat(pid, text, pageBytes());
}

/** Of /proc/PID/stat. The program's name stands in parentheses and may itself have some, and spaces. */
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
    // It ends with 1 when it finds none.
    if ((error as { code?: unknown }).code === 1) return [];
    throw error;
  }
}

/** Lines of "PID PPID PGID STATE [[DD-]HH:]MM:SS[.CC] RSS START". */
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
