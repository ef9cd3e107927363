// Runs a command on an agent, attached to this process's standard streams and terminal.

import { spawnSync } from "node:child_process";
import { errorText } from "../../base/error-text.ts";
import { InterruptedError, OperationError, UsageError } from "../../base/operation-error.ts";
import { platform } from "../../io/platform/platform.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { connectConsole } from "../../scheduler/commands/console/connect-console.ts";
import type { Author } from "../../scheduler/shared/changes/worker-changes.ts";
import { ControlError } from "../../scheduler/shared/model/control-error.ts";
import {
  ConsoleChannel,
  maxPayloadBytes,
} from "../../scheduler/shared/protocols/console-channel.ts";
import type { Cli } from "../context/command-run.ts";
import { type CliIo, writeOut } from "../terminal/cli-io.ts";
import { onInterrupt } from "../terminal/interrupt.ts";

export interface ConsoleOptions {
  readonly worker: string;
  readonly slot: string;
  /** An empty command starts a shell. */
  readonly command: readonly string[];
  readonly timeoutMs?: number | undefined;
}

/**
 * Ctrl-C also kills the program that feeds this one, and Node reports the end of its pipe before the
 * signal. This delay lets the signal win, so that a cut-off input is not passed on as complete.
 */
const endOfInputDelayMs = 25;
/** Leaves the alternate screen, shows the cursor, and resets colours, mouse and paste modes. */
const resetScreen = "\x1b[?1047l\x1b[?25h\x1b[0m\x1b[?1000;1002;1003;1006;2004l\r\n";

/** Returns the command's exit code. Throws unless all of its output has been written. */
export async function attachConsole(
  cli: Cli,
  author: Author,
  { worker, slot, command, timeoutMs }: ConsoleOptions,
): Promise<number> {
  const { env, stdout } = cli.io;
  if (Buffer.byteLength(JSON.stringify(command)) > maxPayloadBytes - 1024)
    throw new UsageError("the command is longer than 255 KiB", "pass the data as standard input");
  const { stream, released } = await connectConsole(author, worker);
  await using _ = { [Symbol.asyncDispose]: async () => void (await released) };
  using channel = new ConsoleChannel(stream, systemClock);
  using interruption = onInterrupt();
  interruption.signal.onabort = () =>
    channel.close(new InterruptedError("interrupted; stopping the command"));
  const timedOut = new OperationError("timed out; stopping the command", "raise --wait-timeout");
  if (timeoutMs !== undefined)
    void delay(systemClock, timeoutMs, channel.closed).then(() => channel.close(timedOut));
  // Other commands exit with 0 when their reader has left, but this one may not have finished.
  stdout.prependListener?.("error", ({ code, message }) => {
    if (code !== "EPIPE") cli.note(`Error: cannot write the command's output: ${message}`);
    process.exit(code === "EPIPE" ? 141 : 1);
  });
  const terminal = isTerminal(cli.io)
    ? { ...sizeOf(cli.io), name: env.TERM ?? "xterm" }
    : undefined;
  await channel.send("start", { command, slot, terminal });
  const { exitCode, text } = await forwardOutput(cli, channel);
  if (text && cli.io.stderr.isTTY) cli.note(text);
  return exitCode;
}

/** A pseudo-terminal merges both outputs and rewrites line endings, so no stream may be redirected. */
export function isTerminal({ stdin, stdout, stderr }: CliIo): boolean {
  return Boolean(stdin.isTTY && stdout.isTTY && stderr.isTTY);
}

async function forwardOutput(cli: Cli, channel: ConsoleChannel) {
  const { stdout, stderr } = cli.io;
  let restoreTerminal: (() => void) | undefined;
  let exit: { exitCode: number; text?: string } | undefined;
  try {
    for (let frame = await channel.receive(); frame; frame = await channel.receive()) {
      const { kind, payload } = frame;
      const fields = () => JSON.parse(String(payload));
      if (kind === "output") await writeOut(stdout, payload);
      if (kind === "errors") await writeOut(stderr, payload);
      if (kind === "note" && stderr.isTTY) cli.note(fields().text);
      if (kind === "failure") throw new OperationError(fields().message, fields().hint);
      if (kind === "exit") exit = fields();
      if (exit) return exit;
      if (kind !== "started") continue;
      if (fields().hasTerminal) restoreTerminal = enterRawMode(cli.io, channel);
      else if (isTerminal(cli.io)) cli.note(noTerminalWarning);
      forwardInput(cli.io, channel, restoreTerminal !== undefined).catch((error) =>
        channel.close(new OperationError(`Cannot read standard input: ${errorText(error)}`)),
      );
    }
    const { reason } = channel.closed;
    if (reason instanceof OperationError || reason instanceof ControlError) throw reason;
    throw new OperationError(
      `Lost the connection before the command had finished: ${errorText(reason)}`,
      "the agent or Transfer may have restarted; check what the command did before you repeat it",
    );
  } finally {
    if (restoreTerminal && !exit) stdout.write(resetScreen);
    restoreTerminal?.();
  }
}

const noTerminalWarning =
  "Warning: the command has no terminal, so passwords that you type are visible. Install util-linux's `script` on the agent's machine.";

async function forwardInput({ stdin }: CliIo, channel: ConsoleChannel, isRaw: boolean) {
  for await (const chunk of stdin) {
    await channel.sendBytes("input", typeof chunk === "string" ? Buffer.from(chunk) : chunk);
    if (channel.closed.aborted) return;
  }
  // In raw mode Ctrl-D is an ordinary byte, and the input ends only if the terminal is gone.
  if (isRaw) throw new Error("the terminal was closed");
  await delay(systemClock, endOfInputDelayMs);
  await channel.send("end");
}

/** Returns the function that restores the terminal. */
function enterRawMode(io: CliIo, channel: ConsoleChannel): () => void {
  const resize = () => void channel.send("resize", sizeOf(io));
  // By default, these signals would end this process and leave the terminal in raw mode.
  const hangUp = (name: string) => channel.close(new InterruptedError(`interrupted by ${name}`));
  process.on("SIGHUP", hangUp).on("SIGQUIT", hangUp);
  io.stdout.on?.("resize", resize);
  io.stdin.setRawMode?.(true);
  // Node's raw mode still turns LF into CR LF, which misplaces the cursor of full-screen programs.
  if (platform.hasSignals && io.stdin === process.stdin)
    spawnSync("stty", ["-opost"], { stdio: ["inherit", "ignore", "ignore"] });
  resize();
  return () => {
    io.stdin.setRawMode?.(false);
    process.off("SIGHUP", hangUp).off("SIGQUIT", hangUp);
  };
}

function sizeOf({ stdout }: CliIo) {
  return { rows: stdout.rows || 24, columns: stdout.columns || 80 };
}
