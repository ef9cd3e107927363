// Asks for confirmation on a terminal. Scripts are not prompted.

import { OperationError } from "../base/operation-error.ts";
import { readLines } from "./cli-io.ts";
import type { Cli } from "./commands/command-run.ts";

/** Throws an OperationError unless the user agrees. The command must have a --yes flag. */
export async function confirm(cli: Cli): Promise<void> {
  const { stdin, stderr } = cli.io;
  if (!stdin.isTTY || !stderr.isTTY) return;
  stderr.write("Continue? [y/N] ");
  for await (const answer of readLines(stdin)) {
    if (/^y(es)?$/i.test(answer.trim())) return;
    break;
  }
  throw new OperationError("nothing was changed", "pass --yes to skip the confirmation");
}
