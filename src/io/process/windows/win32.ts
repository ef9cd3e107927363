// The Windows API calls that supervising processes needs and Node does not offer. They go through the
// optional package ffi-rs, which is loaded at the first call. The offsets are those of 64-bit Windows.
//
// The alternative without a package is to query WMI through PowerShell. That costs a process for
// every poll, and cannot find a process whose parent has exited.

import { ownRequire } from "../../../base/own-require.ts";
import { installation } from "../../installation.ts";
import { preconditionError } from "../spawn-checks.ts";

/** A handle, or 0 if the call that returned it failed. */
export type Handle = number;

export interface SystemProcess {
  readonly pid: number;
  readonly parent: number;
  /** The creation time, in units of 100 ns since 1601 UTC. */
  readonly createdAt: bigint;
  readonly cpuMs: number;
  readonly memoryBytes: number;
}

interface Ffi {
  open(options: { library: string; path: string }): void;
  load(call: Record<string, unknown>): number;
}

const packageName = "ffi-rs";
/** The values of ffi-rs's DataType. */
const types = { int32: 1, int64: 8, bytes: 10 } as const;
const access = { queryProcess: 0x1000, addToJob: 0x0101, useJob: 0x000c } as const;
const killOnJobClose = 0x2000;
const stillActive = 259;
const lengthMismatch = 0xc000_0004 | 0;
/** A job with more processes than this is listed only in part, but is still killed as a whole. */
const maxJobProcesses = 16_384;

const loaded: { ffi?: Ffi; tableBytes: number } = { tableBytes: 512 * 1024 };

/** Lists all processes that have not exited. */
export function listProcesses(): SystemProcess[] {
  const table = Buffer.allocUnsafeSlow(loaded.tableBytes);
  // 5 is SystemProcessInformation.
  const status = call("ntdll", "NtQuerySystemInformation", types.int32, [
    5,
    table,
    table.length,
    0,
  ]);
  if (status === lengthMismatch) {
    loaded.tableBytes *= 2;
    return listProcesses();
  }
  if (status < 0) throw new Error(`Cannot list processes: NTSTATUS ${(status >>> 0).toString(16)}`);
  const found: SystemProcess[] = [];
  for (let at = 0, next = -1; next !== 0; at += next) {
    next = table.readUInt32LE(at);
    const read = (offset: number) => Number(table.readBigUInt64LE(at + offset));
    const threads = table.readUInt32LE(at + 4);
    if (threads === 0) continue;
    found.push({
      pid: read(80),
      parent: read(88),
      createdAt: table.readBigUInt64LE(at + 32),
      cpuMs: Math.round((read(40) + read(48)) / 10_000),
      memoryBytes: read(144),
    });
  }
  return found;
}

/** Returns the creation time of a process, or undefined if it has exited. */
export function creationTimeOf(pid: number): bigint | undefined {
  const handle = open("OpenProcess", access.queryProcess, 0, pid);
  // The process is gone or belongs to another user. Only the list can tell which.
  if (handle === 0) return listProcesses().find((one) => one.pid === pid)?.createdAt;
  try {
    const [code, created, unused] = [Buffer.alloc(4), Buffer.alloc(8), Buffer.alloc(8)];
    const isRead =
      succeeds("GetExitCodeProcess", handle, code) &&
      succeeds("GetProcessTimes", handle, created, unused, unused, unused);
    if (!isRead) throw new Error(`Cannot read the state of process ${pid}`);
    return code.readUInt32LE() === stillActive ? created.readBigUInt64LE() : undefined;
  } finally {
    closeHandle(handle);
  }
}

/**
 * Returns the time of the boot. Setting the clock shifts the value that Windows reports, so the sum
 * of those shifts is subtracted.
 */
export function bootTime(): bigint {
  const times = Buffer.alloc(48);
  // 3 is SystemTimeOfDayInformation.
  if (call("ntdll", "NtQuerySystemInformation", types.int32, [3, times, times.length, 0]) < 0)
    throw new Error("Cannot read the boot time");
  return times.readBigInt64LE(0) - times.readBigInt64LE(32);
}

/**
 * Puts a process into a new job object, which every process that it starts afterwards joins and
 * cannot leave. With `killsOnClose`, they are all killed when the last handle of the job is closed.
 */
export function createJob(pid: number, options: { name?: string; killsOnClose: boolean }): Handle {
  const job = open("CreateJobObjectW", 0, options.name === undefined ? 0 : wide(options.name));
  const member = open("OpenProcess", access.addToJob, 0, pid);
  const limits = Buffer.alloc(144);
  limits.writeUInt32LE(options.killsOnClose ? killOnJobClose : 0, 16);
  // 9 is JobObjectExtendedLimitInformation.
  const isMade =
    succeeds("SetInformationJobObject", job, 9, limits, limits.length) &&
    succeeds("AssignProcessToJobObject", job, member);
  closeHandle(member);
  if (!isMade) closeHandle(job);
  return isMade ? job : 0;
}

/** Calls `use` with the job of this name. Returns undefined if there is none. */
export function withJob<Result>(name: string, use: (job: Handle) => Result): Result | undefined {
  const job = open("OpenJobObjectW", access.useJob, 0, wide(name));
  if (job === 0) return undefined;
  try {
    return use(job);
  } finally {
    closeHandle(job);
  }
}

export function pidsInJob(job: Handle): number[] {
  const list = Buffer.alloc(8 + 8 * maxJobProcesses);
  // 3 is JobObjectBasicProcessIdList.
  succeeds("QueryInformationJobObject", job, 3, list, list.length, 0);
  return Array.from({ length: list.readUInt32LE(4) }, (_, at) => list.readUInt32LE(8 + 8 * at));
}

export function killJob(job: Handle): boolean {
  return succeeds("TerminateJobObject", job, 1);
}

export function closeHandle(handle: Handle): void {
  if (handle !== 0) succeeds("CloseHandle", handle);
}

/** Sets whether this process, and the processes that it starts from now on, ignore Ctrl-C. */
export function ignoreCtrlC(isIgnored: boolean): void {
  succeeds("SetConsoleCtrlHandler", 0, Number(isIgnored));
}

/**
 * Sends Ctrl-C to all processes that share the console of `pid`. Returns false if it has no console.
 * The caller must have no console of its own. It stays attached, because it would be vulnerable to
 * its own event if it changed consoles before that arrives.
 */
export function sendCtrlC(pid: number): boolean {
  if (!succeeds("AttachConsole", pid)) return false;
  ignoreCtrlC(true);
  return succeeds("GenerateConsoleCtrlEvent", 0, 0);
}

type Value = number | Buffer;

function succeeds(name: string, ...values: Value[]): boolean {
  return call("kernel32", name, types.int32, values) !== 0;
}

function open(name: string, ...values: Value[]): Handle {
  return call("kernel32", name, types.int64, values);
}

/** Every integer travels in a 64-bit register or stack slot, so one type serves for all of them. */
function call(library: string, funcName: string, retType: number, values: Value[]): number {
  loaded.ffi ??= loadFfi();
  const paramsType = values.map((value) =>
    typeof value === "number"
      ? types.int64
      : { ffiTypeTag: 997, type: types.bytes, length: value.length },
  );
  const options = { library, funcName, retType, paramsType, freeResultMemory: false };
  return loaded.ffi.load({ ...options, paramsValue: values });
}

function wide(text: string): Buffer {
  return Buffer.from(`${text}\0`, "utf16le");
}

function loadFfi(): Ffi {
  if (process.arch === "ia32") throw preconditionError("workers on Windows need a 64-bit Node");
  try {
    const addon = installation.acquireAddon(packageName);
    const ffi: Ffi = ownRequire()(addon.path);
    addon.release();
    for (const library of ["kernel32", "ntdll"]) ffi.open({ library, path: `${library}.dll` });
    return ffi;
  } catch (error) {
    throw preconditionError(
      `workers on Windows need the optional package ${packageName}, which cannot be loaded. Install Portal again without --omit=optional`,
      error,
    );
  }
}
