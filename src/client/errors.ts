// The client's errors. Each has a gRPC status code and a stable `reason`, so callers do not need to
// match message texts. The reason is the name of the etcd error if the message is one of etcd's,
// and otherwise the name of the status code.

import { Status, type StatusCode, StatusError, type StatusErrorOptions } from "../base/status.ts";
import { causeOf, RpcError } from "../rpc/grpc/rpc-error.ts";
import { type EtcdErrorName, EtcdErrors, isEtcdError, outOfService } from "../wire/errors.ts";

const reasonsByCode = {
  [Status.OK]: "unknown",
  [Status.CANCELLED]: "canceled",
  [Status.UNKNOWN]: "unknown",
  [Status.INVALID_ARGUMENT]: "invalidArgument",
  [Status.DEADLINE_EXCEEDED]: "deadlineExceeded",
  [Status.NOT_FOUND]: "notFound",
  [Status.ALREADY_EXISTS]: "alreadyExists",
  [Status.PERMISSION_DENIED]: "permissionDenied",
  [Status.RESOURCE_EXHAUSTED]: "resourceExhausted",
  [Status.FAILED_PRECONDITION]: "failedPrecondition",
  [Status.ABORTED]: "aborted",
  [Status.OUT_OF_RANGE]: "outOfRange",
  [Status.UNIMPLEMENTED]: "unimplemented",
  [Status.INTERNAL]: "internal",
  [Status.UNAVAILABLE]: "unavailable",
  [Status.DATA_LOSS]: "dataLoss",
  [Status.UNAUTHENTICATED]: "unauthenticated",
} as const satisfies Record<StatusCode, string>;

/** The reason of an error that has no more specific one. It is named after the status code. */
export type CodeReason = (typeof reasonsByCode)[StatusCode];

/**
 * The reason why a call failed, such as "compacted", "leaseNotFound" or "unavailable". These values
 * are stable, so programs can branch on them.
 */
export type ErrorReason =
  | EtcdErrorName
  | CodeReason
  | "leaseLost"
  | "closed"
  | "invalidValue"
  | "outcomeUnknown";

const reasonsByText: ReadonlyMap<string, EtcdErrorName> = new Map(
  Object.entries(EtcdErrors).map(([name, error]) => [error.message, name as EtcdErrorName]),
);

/** The base class of the errors with which client calls fail. */
export class PortalError extends StatusError {
  override readonly name: string = "PortalError";
  /** Identifies the failure more precisely than `code`. Branch on it instead of on the message. */
  readonly reason: ErrorReason;

  constructor(
    code: StatusCode,
    message: string,
    options: StatusErrorOptions & {
      /**
       * Defaults to the name of the etcd error with this message, or else to that of the status
       * code.
       */
      readonly reason?: ErrorReason;
    } = {},
  ) {
    super(code, message, options);
    this.reason = options.reason ?? reasonOf(code, message);
  }
}

/** A watch or read requested a revision that has been compacted. */
export class CompactedError extends PortalError {
  override readonly name: "CompactedError" | "RolledBackError" = "CompactedError";
  /** The oldest revision that can still be watched, or 0 if the server did not report it. */
  readonly compactRevision: number;

  constructor(compactRevision: number, options: ErrorOptions = {}) {
    super(EtcdErrors.compacted.code, EtcdErrors.compacted.message, options);
    this.compactRevision = compactRevision;
  }
}

/**
 * The store was restored from a backup or replaced while it was being watched. This is a kind of
 * `CompactedError`, because the remedy is the same: read the keys again and start a new watch.
 * `compactRevision` is the store's revision when the client noticed.
 */
export class RolledBackError extends CompactedError {
  override readonly name = "RolledBackError";

  constructor(revision: number, why: string) {
    super(revision);
    this.message = `Cannot resume the watch: the store was restored or replaced (${why}). Read the keys again and start a new watch`;
  }
}

/**
 * A lease ended before its holder released it: it expired, was revoked or could not be renewed in
 * time.
 */
export class LeaseLostError extends PortalError {
  override readonly name = "LeaseLostError";
  /** The ID of the lease that was lost. */
  readonly leaseId: bigint;

  constructor(leaseId: bigint, why: string, options: ErrorOptions = {}) {
    super(Status.NOT_FOUND, `Lease ${leaseId.toString(16)} is lost: ${why}`, {
      ...options,
      reason: "leaseLost",
    });
    this.leaseId = leaseId;
  }

  /** @internal Loggers prefer this to the error itself, so it includes the message and the stack. */
  toJSON(): object {
    return { ...this, leaseId: String(this.leaseId), message: this.message, stack: this.stack };
  }
}

/** The client, watcher or lease was closed before or during the call. */
export class ClosedError extends PortalError {
  override readonly name = "ClosedError";

  constructor(what: string, options?: StatusErrorOptions) {
    super(Status.CANCELLED, `${what} is closed`, {
      reason: "closed",
      notExecuted: true,
      ...options,
    });
  }
}

/** A value of a typed view is not JSON or does not fit the view's schema. */
export class InvalidValueError extends PortalError {
  override readonly name = "InvalidValueError";
  /** The key, including the view's prefix. */
  readonly key: string;

  constructor(action: "read" | "write", key: string, cause: unknown, advice = "") {
    const why = (cause as Error | undefined)?.message ?? cause;
    super(
      action === "read" ? Status.FAILED_PRECONDITION : Status.INVALID_ARGUMENT,
      `Cannot ${action} ${JSON.stringify(key)}: ${why}${advice}`,
      { reason: "invalidValue", cause, notExecuted: true },
    );
    this.key = key;
  }
}

/**
 * An update was applied once or not at all, and the client cannot determine which. Its code is
 * UNKNOWN, so that code that retries on UNAVAILABLE does not repeat the change.
 */
export class OutcomeUnknownError extends PortalError {
  override readonly name = "OutcomeUnknownError";

  constructor(keys: string, cause?: Error) {
    const why = cause?.message ?? "the reply was lost";
    super(
      Status.UNKNOWN,
      `Cannot confirm the update of ${keys}: ${why}. It may take or have taken effect, so repeat it only if that is harmless`,
      { reason: "outcomeUnknown", cause },
    );
  }
}

/** Returns true if a read or watch failed because its revision has been compacted. */
export function isCompacted(error: unknown): boolean {
  return hasReason(error, "compacted");
}

/** Returns true if `error` is a `PortalError` with the status UNAVAILABLE. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof PortalError && error.code === Status.UNAVAILABLE;
}

/** Returns true if `error` is a `PortalError` with the status DEADLINE_EXCEEDED. */
export function isDeadlineExceeded(error: unknown): boolean {
  return error instanceof PortalError && error.code === Status.DEADLINE_EXCEEDED;
}

/** Returns true if `error` is a `PortalError` with this reason. */
export function hasReason(error: unknown, reason: ErrorReason): boolean {
  return error instanceof PortalError && error.reason === reason;
}

/** The codes of a server's final refusal. */
const refusals: ReadonlySet<number> = new Set([
  Status.INVALID_ARGUMENT,
  Status.NOT_FOUND,
  Status.PERMISSION_DENIED,
  Status.RESOURCE_EXHAUSTED,
  Status.FAILED_PRECONDITION,
  Status.OUT_OF_RANGE,
  Status.UNAUTHENTICATED,
]);

/** Returns true if the request that failed with `error` cannot be executed later. */
export function isFinalFailure(error: unknown): boolean {
  return error instanceof StatusError && (error.notExecuted || refusals.has(error.code));
}

export function invalidArgument(text: string): PortalError {
  return new PortalError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

export function cancelled(signal: AbortSignal): PortalError {
  return new PortalError(Status.CANCELLED, "Call was cancelled by its signal", {
    cause: signal.reason,
  });
}

/** Returns a DEADLINE_EXCEEDED error for a call that was not executed. */
export function timedOut(when: string): PortalError {
  return new PortalError(Status.DEADLINE_EXCEEDED, `context deadline exceeded ${when}`, {
    notExecuted: true,
  });
}

/**
 * Runs a best-effort cleanup and ignores any `PortalError` from it, so that it cannot mask the
 * original failure. Keys that the cleanup leaves behind are deleted when their lease expires.
 */
export async function cleanUpQuietly(clean: () => Promise<unknown>): Promise<void> {
  try {
    await clean();
  } catch (error) {
    if (!(error instanceof PortalError)) throw error;
  }
}

/** Marks the refusal of a member that is out of service as not executed. Other errors are unchanged. */
export function markRefusal(error: unknown): unknown {
  if (!(error instanceof RpcError) || !isEtcdError(error, outOfService)) return error;
  return new RpcError(error.code, error.message, error.metadata, { notExecuted: true });
}

/**
 * Converts a transport's `StatusError` to a `PortalError`. Any other error indicates a bug and is
 * returned unchanged. Pass `isUnsent` if the failure occurred before the call itself was sent.
 */
export function toPortalError(error: unknown, isUnsent = false): unknown {
  if (error instanceof PortalError || !(error instanceof StatusError)) return error;
  if (error.message === EtcdErrors.compacted.message) {
    return new CompactedError(0, { cause: error });
  }
  const serverCause = causeOf(error);
  const message = serverCause === undefined ? error.message : `${error.message} (${serverCause})`;
  const reason = reasonOf(error.code, error.message);
  return new PortalError(error.code, message, {
    cause: error,
    reason,
    notExecuted: isUnsent || error.notExecuted,
  });
}

/**
 * Converts an error text that the server sent outside a gRPC status, such as a watch's cancel
 * reason, to a `PortalError`.
 */
export function errorFromText(text: string): PortalError {
  const bare = text.replace(/^rpc error: code = \w+ desc = /, "");
  const reason = reasonsByText.get(bare);
  if (reason === undefined) return new PortalError(Status.UNKNOWN, text);
  return new PortalError(EtcdErrors[reason].code, bare, { reason });
}

function reasonOf(code: StatusCode, message: string): ErrorReason {
  return reasonsByText.get(message) ?? reasonsByCode[code];
}
