// The gRPC status codes and the error class that carries one. Every failure that is caused by the
// environment or the caller, rather than by a bug, is reported as a StatusError.

/** The gRPC status codes, named as in the specification. */
export const Status = {
  /** The call succeeded. */
  OK: 0,
  /** The call was abandoned, usually by its caller. */
  CANCELLED: 1,
  /** The failure fits no other code, or the outcome is not known. */
  UNKNOWN: 2,
  /** The request is wrong, whatever the server's state. */
  INVALID_ARGUMENT: 3,
  /** The time limit passed. The call may still have taken effect. */
  DEADLINE_EXCEEDED: 4,
  /** The request names something that does not exist. */
  NOT_FOUND: 5,
  /** The request would create something that exists. */
  ALREADY_EXISTS: 6,
  /** The caller is known, but may not make this call. */
  PERMISSION_DENIED: 7,
  /** A quota, a rate limit or a size limit was reached. */
  RESOURCE_EXHAUSTED: 8,
  /** The server's state must change before the call can succeed. */
  FAILED_PRECONDITION: 9,
  /** The call lost a conflict with another one. */
  ABORTED: 10,
  /** The request is outside the available range, such as a compacted revision. */
  OUT_OF_RANGE: 11,
  /** The server does not have this method or feature. */
  UNIMPLEMENTED: 12,
  /** A handler failed unexpectedly, or a peer violated the protocol. */
  INTERNAL: 13,
  /** The server is unreachable or cannot serve now. A later attempt may succeed. */
  UNAVAILABLE: 14,
  /** Data is damaged or missing. */
  DATA_LOSS: 15,
  /** The credentials are missing, wrong or expired. */
  UNAUTHENTICATED: 16,
} as const;

/** One of the numbers in `Status`. */
export type StatusCode = (typeof Status)[keyof typeof Status];

/** Returns the name of a status code, such as "NOT_FOUND" for 5. */
export function statusName(code: StatusCode): keyof typeof Status {
  return statusNames[code] as keyof typeof Status;
}

const statusNames = Object.keys(Status);

/** The cause of a `StatusError`, and whether its call is safe to repeat. */
export interface StatusErrorOptions extends ErrorOptions {
  /** Declares that no server can have started to execute the call. Defaults to false. */
  readonly notExecuted?: boolean;
}

/**
 * An expected failure with a gRPC status code. The message is part of the API, because clients
 * compare it.
 */
export class StatusError extends Error {
  override readonly name: string = "StatusError";
  /** The kind of failure. Compare it with the members of `Status`. */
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
