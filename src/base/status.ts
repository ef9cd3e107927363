// The gRPC status codes and the error class that carries one. Every failure that is caused by the
// environment or the caller, rather than by a bug, is reported as a StatusError.

/** The gRPC status codes, named as in the specification. */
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

/** Returns the name of a status code, such as "NOT_FOUND" for 5. */
export function statusName(code: StatusCode): keyof typeof Status {
  return statusNames[code] as keyof typeof Status;
}

const statusNames = Object.keys(Status);

export interface StatusErrorOptions extends ErrorOptions {
  readonly notExecuted?: boolean;
}

/**
 * An expected failure with a gRPC status code. The message is part of the API, because clients
 * compare it.
 */
export class StatusError extends Error {
  override readonly name: string = "StatusError";
  readonly code: StatusCode;
  /**
   * True if no server can have started to execute the call, so that a retry cannot apply it twice.
   * The flag describes only this call. If a handler rethrows the error, the flag is not passed on
   * to the handler's own caller, because the handler has run.
   */
  readonly notExecuted: boolean;

  constructor(code: StatusCode, message: string, options?: StatusErrorOptions) {
    super(message, options);
    this.code = code;
    this.notExecuted = options?.notExecuted ?? false;
  }
}
