// The process that stands between the agent and a program on Windows, and outlives the agent. It does
// what a shell, a session and signals do on Unix:
//
// - It starts the program only when the order arrives on its standard input. The order includes the
//   environment, so that variables such as NODE_OPTIONS do not affect the wrapper.
// - It owns a job object, which contains all of the program's descendants. Windows kills them when
//   the wrapper ends, however it ends.
// - It sends Ctrl-C to the program's hidden console when a byte arrives on its pipe. Other users may
//   only read from the pipe.
// - It writes the exit code to the status file.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { text } from "node:stream/consumers";
import type { SpawnArguments } from "../../platform/types.ts";
import { createJob, ignoreCtrlC, sendCtrlC } from "./win32.ts";

export interface WrapperOrder extends SpawnArguments {
  readonly statusPath: string | undefined;
  readonly keepsInputOpen: boolean | undefined;
}

/** The exit codes that a shell uses for the same failures. */
const notReleased = 125;
const cannotRun = 126;

/** The name exists only while the wrapper does. It is global, so that all logon sessions see it. */
export function jobNameOf(wrapperPid: number): string {
  return `Global\\portal-run-${wrapperPid}`;
}

export function stopPipeOf(wrapperPid: number): string {
  return `\\\\.\\pipe\\portal-run-${wrapperPid}`;
}

/** Runs the wrapper and resolves to its exit code. */
export async function runWrapper(): Promise<number> {
  const input = await text(process.stdin).catch(() => "");
  if (!input.endsWith("\n")) return notReleased;
  const order: WrapperOrder = JSON.parse(input);
  const code = await runProgram(order).catch((error: Error) => {
    process.stderr.write(`portal: cannot start ${order.file}: ${error.message}\n`);
    return cannotRun;
  });
  try {
    if (order.statusPath !== undefined) writeFileSync(order.statusPath, `${code}\n`);
  } catch {
    // The disk is full. An agent that is still running gets the code from the wrapper's exit.
  }
  return code;
}

async function runProgram({ file, args, options, keepsInputOpen }: WrapperOrder): Promise<number> {
  if (createJob(process.pid, { name: jobNameOf(process.pid), killsOnClose: true }) === 0)
    throw new Error("Windows refused to create a job object");
  const stopPipe = createServer().listen(stopPipeOf(process.pid));
  await once(stopPipe, "listening");
  // A detached process starts with Ctrl-C disabled, and the program would inherit that.
  ignoreCtrlC(false);
  const input = keepsInputOpen ? "pipe" : "ignore";
  const child = spawn(file, args, { ...options, stdio: [input, 1, 2], windowsHide: true });
  let isStopping = false;
  stopPipe.on("connection", (socket) => {
    socket.on("error", () => {});
    socket.once("data", () => {
      socket.destroy();
      if (!isStopping && !sendCtrlC(child.pid ?? 0)) child.kill();
      isStopping = true;
    });
  });
  const [code] = await once(child, "exit");
  return code ?? 1;
}
