// How a process is started and held at its gate: a shell in a session of its own waits for a line on descriptor 3, and
// then becomes the program. When this process dies before, the descriptor ends, and the shell with it.

import { type ChildProcess, type SpawnOptions as NodeOptions, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, openSync } from "node:fs";
import { constants as systemConstants } from "node:os";
import type { Writable } from "node:stream";
import { Status, StatusError } from "../base/status.ts";
import { systemClock } from "./clock.ts";
import { delay } from "./delay.ts";
import { isNoSpace } from "./no-space.ts";
import type { RunsAs } from "./process-needs.ts";
import type { CommandOptions, ProcessEnd, SpawnOptions } from "./processes.ts";

export interface CommandResult extends ProcessEnd {
  readonly timedOut: boolean;
  /** The first kilobyte of what it wrote. */
  readonly output: string;
}

const GATE = "read -r go <&3 || exit 125; exec 3<&-; ";
const BECOME = 'exec "$@"';
/** The shell survives the signals that the group gets, to tell how the program ended. */
const STAY =
  'trap : HUP INT QUIT TERM USR1 USR2; (exec "$@" 4>&-); code=$?; echo $code >&4; exit $code';
const OUTPUT_MAX = 1_024;
const signalNumbers = systemConstants.signals;
const LAST_OUTPUT_MS = 100;

/** Errors of the machine's state: the same start may go well later. */
const exhausted = new Set(["EMFILE", "ENFILE", "EAGAIN", "ENOMEM", "EROFS"]);

export async function spawnHeld(
  options: SpawnOptions,
  runsAs: RunsAs,
): Promise<{ pid: number; release: () => void; ended: Promise<ProcessEnd> }> {
  const files: number[] = [];
  try {
    const { O_WRONLY, O_CREAT, O_APPEND, O_TRUNC } = constants;
    const output = open(options.outputPath, O_WRONLY | O_CREAT | O_APPEND, files);
    const stdio: (number | "ignore" | "pipe")[] = ["ignore", output, output, "pipe"];
    if (options.statusPath !== undefined) {
      stdio.push(open(options.statusPath, O_WRONLY | O_CREAT | O_TRUNC, files));
    }
    const script = GATE + (options.statusPath === undefined ? BECOME : STAY);
    const child = spawn("/bin/sh", ["-c", script, "sh", ...options.command], {
      ...nodeOptions(options, runsAs),
      stdio,
    });
    const ended = endOf(child).then((end) =>
      options.statusPath === undefined || end.exitCode === undefined
        ? end
        : endOfStatus(end.exitCode),
    );
    const pid = await pidOf(child);
    child.unref();
    const gate = child.stdio[3] as Writable & { unref?(): void };
    gate.on("error", () => undefined); // It was killed at the gate.
    gate.unref?.();
    return { pid, release: () => void gate.end("go\n"), ended };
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
  const [program = "", ...args] = options.command;
  const child = spawn(program, args, {
    ...nodeOptions(options, runsAs),
    stdio: ["ignore", "pipe", "pipe"],
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on("data", (chunk: Buffer) => {
      if (output.length < OUTPUT_MAX) output += chunk.toString("utf8", 0, OUTPUT_MAX);
    });
  }
  const ended = endOf(child);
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
  await Promise.race([closed, delay(systemClock, LAST_OUTPUT_MS)]);
  child.stdout?.destroy();
  child.stderr?.destroy();
  return { ...end, timedOut, output: output.slice(0, OUTPUT_MAX).trim() };
}

function nodeOptions(options: CommandOptions, runsAs: RunsAs): NodeOptions {
  const { environment = {}, ...ids } = runsAs;
  return {
    ...ids,
    detached: true, // setsid: a session and a group of its own
    env: { ...environment, ...options.environment },
    ...(options.directory !== undefined && { cwd: options.directory }),
  };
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
export function endOfStatus(status: number): ProcessEnd {
  const found = Object.entries(signalNumbers).find(([, number]) => number === status - 128);
  return found === undefined ? { exitCode: status } : { signal: found[0] };
}

function endOf(child: ChildProcess): Promise<ProcessEnd> {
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
    isNoSpace(error) || exhausted.has(code)
      ? Status.RESOURCE_EXHAUSTED
      : Status.FAILED_PRECONDITION;
  return new StatusError(status, `Cannot start: ${message}`, { cause: error });
}
