// The sixteen gRPC status codes and the one error class that carries one. Everything that fails
// because of the world or the caller (not because of a bug) ends as a StatusError.

/** gRPC status codes, by the names of the specification. */
export const Status = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;

export type StatusCode = (typeof Status)[keyof typeof Status];

/** "NOT_FOUND" for 5. */
export function statusName(code: StatusCode): keyof typeof Status {
  return statusNames[code] as keyof typeof Status;
}

const statusNames = Object.keys(Status);

export interface StatusErrorOptions extends ErrorOptions {
  readonly notExecuted?: boolean;
}

/** An expected failure with its gRPC code. The message is interface: clients compare it. */
export class StatusError extends Error {
  override readonly name: string = "StatusError";
  readonly code: StatusCode;
  /**
   * True when it is certain that no server began the call, so that making it again does nothing twice. It speaks of that
   * one call: a handler that passes the error on has been executed, and its caller is not told otherwise.
   */
  readonly notExecuted: boolean;

  constructor(code: StatusCode, message: string, options?: StatusErrorOptions) {
    super(message, options);
    this.code = code;
    this.notExecuted = options?.notExecuted ?? false;
  }
}
