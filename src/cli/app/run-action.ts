// Implements `portal run`.

import { isDeepStrictEqual } from "node:util";
import { UsageError } from "../../base/operation-error.ts";
import type { CommandRun } from "../context/command-run.ts";
import { CommandError } from "../terminal/exit-code.ts";
import { attachConsole } from "../worker/attach-console.ts";
import { withAuthor } from "../worker/scheduler-run.ts";
import { type AppFlags, appNameOf } from "./find-app.ts";

export async function runInApp(run: CommandRun, command: string[], flags: AppFlags): Promise<void> {
  // In `portal run ls -a data`, the flag must not select another app.
  if (command.length > 0 && !isDeepStrictEqual(run.cli.argv.slice(-command.length), command)) {
    const hint = "portal run [--app APP] -- COMMAND [ARGUMENT...]";
    throw new UsageError("the command and its flags go after '--'", hint);
  }
  const isLine = command.length === 1 && /\s/.test(command.join());
  const words = isLine ? ["sh", "-c", ...command] : command;
  const options = { worker: await appNameOf(run, flags), slot: "0", command: words };
  const exitCode = await withAuthor(run, (author) => attachConsole(run.cli, author, options));
  if (exitCode !== 0) throw new CommandError(exitCode, "");
}
