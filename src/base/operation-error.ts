// The expected failures of operator tasks such as a backup or an import. Their messages are written
// for the operator, and the command line prints them without a stack trace.

export class OperationError extends Error {
  override readonly name: string = "OperationError";
  /** The remedy, if one is known. */
  readonly hint: string | undefined;

  constructor(message: string, hint?: string) {
    super(message);
    this.hint = hint;
  }
}

/** The task cannot start, because one of its arguments is invalid. */
export class UsageError extends OperationError {
  override readonly name = "UsageError";
}

/** The server is reachable, but TLS with it fails, so waiting for it is unlikely to help. */
export class TlsMismatchError extends OperationError {
  override readonly name = "TlsMismatchError";
}

/** The task stopped before it was complete. */
export class InterruptedError extends OperationError {
  override readonly name = "InterruptedError";
}
