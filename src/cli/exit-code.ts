// Exit codes and command errors. The codes match etcdctl's, because scripts depend on them.

import { OperationError } from "../base/operation-error.ts";

export const ExitCode = {
  success: 0,
  error: 1,
  badConnection: 2,
  /** `txn`, `watch` or `import` read invalid input. */
  invalidInput: 3,
  /** A valid flag has an unsupported value. */
  badFeature: 4,
  interrupted: 5,
  badArguments: 128,
} as const;

export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** A failure that ends the command, with a message, an optional hint and the exit code. */
export class CommandError extends OperationError {
  override readonly name = "CommandError";
  /** An `ExitCode`, or the exit code of a child process. */
  readonly exitCode: number;

  constructor(exitCode: number, message: string, hint?: string) {
    super(message, hint);
    this.exitCode = exitCode;
  }
}

export function badArguments(message: string, hint?: string): CommandError {
  return new CommandError(ExitCode.badArguments, message, hint);
}
