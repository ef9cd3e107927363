// How a process is started and held at its gate: a shell in a session of its own waits for a line on descriptor 3, and
// then becomes the program. When this process dies before, the descriptor ends, and the shell with it.

import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, fchownSync, openSync, writeSync } from "node:fs";
import { constants as systemConstants } from "node:os";
import type { Writable } from "node:stream";
import { Status, StatusError } from "../../base/status.ts";
import { isNoSpace } from "../disk/no-space.ts";
import { systemClock } from "../time/clock.ts";
import { delay } from "../time/delay.ts";
import { markVariable, randomMark, setMarkScript } from "./marks.ts";
import { commandAs, type RunsAs } from "./run-as.ts";

/** One of both, or none when it is not known: the process was not this one's child. */
export interface ExitStatus {
  readonly exitCode?: number;
  readonly signal?: string;
}

export interface CommandOptions {
  /** A program, found by the PATH of `environment`, and its arguments. */
  readonly command: readonly string[];
  /** All that it gets. */
  readonly environment: Readonly<Record<string, string>>;
  /** Default: that of this process. */
  readonly directory?: string | undefined;
  /** A name or an id. Default: that of this process; others need root. */
  readonly user?: string | undefined;
}

export interface SpawnOptions extends CommandOptions {
  /** Its stdout and stderr are appended to this file. */
  readonly outputPath: string;
  /** Its stderr goes there instead. */
  readonly errorPath?: string | undefined;
  /**
   * A file that gets the exit status, also when nobody is there any more to wait for it; `parseStatus` reads it. Costs
   * a shell that stays beside the program.
   */
  readonly statusPath?: string | undefined;
}

export interface CommandResult extends ExitStatus {
  readonly timedOut: boolean;
  /** The first kilobyte of what it wrote. */
  readonly output: string;
}

const gateScript = "read -r go <&3 || exit 125; exec 3<&-; ";
const execScript = 'exec "$@"';
/** The shell survives the signals that the group gets, to tell how the program ended. */
const wrapperScript =
  'trap : HUP INT QUIT TERM USR1 USR2; (exec "$@" 4>&-); code=$?; echo $code >&4; exit $code';
const maxOutput = 1_024;
const signalNumbers = systemConstants.signals;
const lastOutputMs = 100;

/** Errors of the machine's state: the same start may go well later. */
const exhaustionCodes = new Set(["EMFILE", "ENFILE", "EAGAIN", "ENOMEM", "EROFS"]);

export async function spawnHeld(
  options: SpawnOptions,
  runsAs: RunsAs,
): Promise<{
  pid: number;
  mark: string;
  isWrapper: boolean;
  release: () => void;
  ended: Promise<ExitStatus>;
}> {
  const files: number[] = [];
  try {
    const { O_WRONLY, O_CREAT, O_APPEND, O_TRUNC } = constants;
    const append = (path: string) =>
      chownToUser(open(path, O_WRONLY | O_CREAT | O_APPEND, files), runsAs);
    const output = append(options.outputPath);
    const errors = options.errorPath === undefined ? output : append(options.errorPath);
    if (runsAs.warning !== undefined) writeSync(errors, `portal: ${runsAs.warning}\n`);
    const stdio: (number | "ignore" | "pipe")[] = ["ignore", output, errors, "pipe"];
    if (options.statusPath !== undefined) {
      stdio.push(open(options.statusPath, O_WRONLY | O_CREAT | O_TRUNC, files));
    }
    const isWrapper = options.statusPath !== undefined;
    const mark = randomMark();
    const script = setMarkScript + gateScript + (isWrapper ? wrapperScript : execScript);
    const command = ["/bin/sh", "-c", script, "sh", ...options.command];
    const environment = { ...options.environment, [markVariable]: mark };
    const child = start({ ...options, command, environment }, runsAs, stdio);
    const ended = waitForExit(child).then((end) =>
      !isWrapper || end.exitCode === undefined ? end : fromShellStatus(end.exitCode),
    );
    const pid = await pidOf(child);
    child.unref();
    const gate = child.stdio[3] as Writable & { unref?(): void };
    gate.on("error", () => undefined); // It was killed at the gate.
    gate.unref?.();
    return { pid, mark, isWrapper, release: () => void gate.end("go\n"), ended };
  } catch (error) {
    throw toStartError(error);
  } finally {
    for (const file of files) closeSync(file);
  }
}

export async function runCommand(
  options: CommandOptions & { readonly timeoutMs: number },
  runsAs: RunsAs,
): Promise<CommandResult> {
  const child = start(options, runsAs, ["ignore", "pipe", "pipe"]);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on("data", (chunk: Buffer) => {
      if (output.length < maxOutput) output += chunk.toString("utf8", 0, maxOutput);
    });
  }
  const ended = waitForExit(child);
  let pid: number;
  try {
    pid = await pidOf(child);
  } catch (error) {
    throw toStartError(error);
  }
  let timedOut = false;
  const timer = setTimeout(() => {
    timedOut = true;
    killGroup(pid);
  }, options.timeoutMs);
  const closed = once(child, "close");
  const end = await ended;
  clearTimeout(timer);
  killGroup(pid); // What it has left behind.
  // The last output may still be on its way; somebody who left the group may hold the pipes for ever.
  await Promise.race([closed, delay(systemClock, lastOutputMs)]);
  child.stdout?.destroy();
  child.stderr?.destroy();
  return { ...end, timedOut, output: output.slice(0, maxOutput).trim() };
}

function start(options: CommandOptions, runsAs: RunsAs, stdio: StdioOptions): ChildProcess {
  const { command, ...rest } = commandAs(runsAs, options.command, options.environment);
  const [program = "", ...args] = command;
  // Detached is setsid: a session and a group of its own.
  return spawn(program, args, { ...rest, stdio, detached: true, cwd: options.directory });
}

/** Who writes to /dev/stdout by that name opens the file anew, and has to own it for that. */
function chownToUser(file: number, { uid, gid }: RunsAs): number {
  try {
    if (uid !== undefined && gid !== undefined) fchownSync(file, uid, gid);
  } catch {
    // A file system without owners: the descriptor works all the same.
  }
  return file;
}

function open(path: string, flags: number, files: number[]): number {
  const file = openSync(path, flags, 0o600);
  files.push(file);
  return file;
}

function pidOf(child: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("spawn", () => resolve(child.pid as number));
  });
}

/** A shell gives 128 and the signal's number for what a signal has ended. */
export function fromShellStatus(status: number): ExitStatus {
  const found = Object.entries(signalNumbers).find(([, number]) => number === status - 128);
  return found === undefined ? { exitCode: status } : { signal: found[0] };
}

function waitForExit(child: ChildProcess): Promise<ExitStatus> {
  return new Promise((resolve) => {
    child.once("exit", (exitCode, signal) => {
      resolve(signal === null ? { exitCode: exitCode ?? 0 } : { signal });
    });
  });
}

function killGroup(pid: number): void {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // Nobody is left.
  }
}

export function toStartError(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  const { code = "", message } = error as NodeJS.ErrnoException;
  const status =
    isNoSpace(error) || exhaustionCodes.has(code)
      ? Status.RESOURCE_EXHAUSTED
      : Status.FAILED_PRECONDITION;
  return new StatusError(status, `Cannot start: ${message}`, { cause: error });
}
