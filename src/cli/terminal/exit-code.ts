// Exit codes and command errors. The codes match etcdctl's, because scripts depend on them.

import { InterruptedError, OperationError, UsageError } from "../../base/operation-error.ts";

export const ExitCode = {
  success: 0,
  error: 1,
  badConnection: 2,
  /** `txn`, `watch` or `import` read invalid input. */
  invalidInput: 3,
  /** A valid flag has an unsupported value. */
  badFeature: 4,
  interrupted: 5,
  /** `snapshot salvage` saved a snapshot from which something is missing. etcdctl has no such code. */
  incomplete: 8,
  badArguments: 128,
} as const;

/** A failure whose exit code does not follow from the class of the error. */
export class CommandError extends OperationError {
  override readonly name = "CommandError";
  /** An `ExitCode`, or the exit code of a child process. */
  readonly exitCode: number;

  constructor(exitCode: number, message: string, hint?: string) {
    super(message, hint);
    this.exitCode = exitCode;
  }
}

export function exitCodeFor(error: OperationError): number {
  if (error instanceof CommandError) return error.exitCode;
  if (error instanceof InterruptedError) return ExitCode.interrupted;
  return error instanceof UsageError ? ExitCode.badArguments : ExitCode.error;
}
