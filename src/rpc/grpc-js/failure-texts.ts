// Rewords the failures that the transport detects itself. The transport uses grpc-go's texts, and
// applications match those of grpc-js. A status that came from a peer or a handler must never pass
// through here. The parity tests compare the results with the real library.

import type { Failure } from "../grpc/failure.ts";
import { Status } from "./constants.ts";
import { Metadata } from "./metadata.ts";
import type { StatusObject } from "./statuses.ts";

/** The details of a call that appear in the client's error messages. */
export interface FailedCall {
  /** The channel's target, including its scheme. */
  readonly target: string;
  /** The load-balancing policy that the channel's options select. */
  readonly policy: string;
  /** The error that a custom resolver last reported. */
  readonly resolverError: StatusObject | undefined;
  readonly encoding: string | undefined;
  readonly deadlineDetails: string;
}

export const channelClosedDetails = "Channel closed before call started";

/** Status codes that only a server may produce (gRFC A54). */
const serverOnlyCodes: ReadonlySet<Status> = new Set([
  Status.OK,
  Status.INVALID_ARGUMENT,
  Status.NOT_FOUND,
  Status.ALREADY_EXISTS,
  Status.FAILED_PRECONDITION,
  Status.ABORTED,
  Status.OUT_OF_RANGE,
  Status.DATA_LOSS,
]);

/** Returns the status of a call that the client's transport has failed. */
export function clientFailure(failure: Failure, call: FailedCall): StatusObject {
  const kind = failure.reason?.kind;
  if (kind === "resolver" && call.resolverError)
    return controlPlaneStatus(call.resolverError.code, call.resolverError.details);
  const code = kind === "closing" ? Status.UNAVAILABLE : failure.code;
  return { code, details: clientFailureDetails(failure, call), metadata: new Metadata() };
}

function clientFailureDetails(failure: Failure, call: FailedCall): string {
  const { reason } = failure;
  switch (reason?.kind) {
    case "closing":
      return channelClosedDetails;
    case "deadline":
      return call.deadlineDetails;
    case "connect":
      return noConnection(call, `Error: ${reason.cause}`);
    case "no-endpoints":
      return noConnection(call, "No addresses resolved");
    case "lookup":
      return `Name resolution failed for target ${call.target}`;
    case "resolver":
      return reason.cause;
    case "send-limit":
      return `Attempted to send message with a size larger than ${reason.max}`;
    case "decompression":
      return `Failed to decompress ${call.encoding}-encoded message`;
    default:
      return commonDetails(failure);
  }
}

/** Returns the details of a call to `path` that the server's transport has failed. */
export function serverFailureDetails(failure: Failure, path: string): string {
  const { reason } = failure;
  switch (reason?.kind) {
    case "deadline":
      return "Deadline exceeded";
    case "unknown-method":
      return `The server does not implement the method ${path}`;
    case "timeout-header":
      return invalidTimeoutDetails(reason.quotedValue);
    case "encoding-header":
      return `Received message compressed with unsupported encoding ${reason.quotedValue}`;
    case "send-limit":
      // grpc-js counts the 5-byte prefix in this text.
      return `Sent message larger than max (${reason.bytes + 5} vs. ${reason.max})`;
    case "decompression":
      return "Failed to decompress message";
    case "second-request":
      return `Received a second request message for server streaming method ${path}`;
    case "no-request":
      return `Received no request message for server streaming method ${path}`;
    default:
      return commonDetails(failure);
  }
}

function commonDetails({ reason, message }: Failure): string {
  if (reason?.kind === "receive-limit")
    return `Received message larger than max (${reason.bytes} vs ${reason.max})`;
  if (reason?.kind === "decompression-limit")
    return `Received message that decompresses to a size larger than ${reason.max}`;
  return message;
}

/** Returns the status for an error from a resolver or from call credentials. */
export function controlPlaneStatus(code: Status, details: string): StatusObject {
  const metadata = new Metadata();
  if (!serverOnlyCodes.has(code)) return { code, details, metadata };
  const original = `${code} ${Status[code]} ${details}`;
  return {
    code: Status.INTERNAL,
    details: `Invalid status from control plane: ${original}`,
    metadata,
  };
}

export function invalidTimeoutDetails(quotedValue: string): string {
  return `Invalid grpc-timeout value ${quotedValue}`;
}

function noConnection({ policy }: FailedCall, cause: string): string {
  const prefix = "No connection established. Last error: ";
  const text = `${prefix}${cause}. Resolution note: `;
  // The other policies of grpc-js quote the error of a pick_first child.
  return policy === "pick_first" ? text : `${policy}: ${prefix}${text}`;
}
