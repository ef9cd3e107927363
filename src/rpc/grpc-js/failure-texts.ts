// Rewords the failures that the transport detects itself. The transport uses grpc-go's texts, and
// applications match those of grpc-js. A status that came from a peer or a handler must never pass
// through here. The parity tests compare the results with the real library.

import { closingText } from "../grpc/client/call-watch.ts";
import { Status } from "./constants.ts";
import { Metadata } from "./metadata.ts";
import type { StatusObject } from "./statuses.ts";

/** A pattern for the transport's text, and a function of its groups that gives grpc-js's text. */
type Rewording<Context> = readonly [RegExp, (context: Context, ...groups: string[]) => string];

/** What the texts of a client's failures mention about the call. */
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

const onBothSides: readonly Rewording<unknown>[] = [
  [
    /^grpc: received message larger than max \((\d+) vs\. (\d+)/,
    (_, size, limit) => `Received message larger than max (${size} vs ${limit})`,
  ],
  [
    /^grpc: received message after decompression larger than max (\d+)/,
    (_, limit) => `Received message that decompresses to a size larger than ${limit}`,
  ],
];

const onClient: readonly Rewording<FailedCall>[] = [
  ...onBothSides,
  [/^context deadline exceeded/, (call) => call.deadlineDetails],
  [
    /^connection error: cannot connect to .*?: (.*)/s,
    (call, cause) => noConnection(call, `Error: ${cause}`),
  ],
  [/^name resolution found no endpoints/, (call) => noConnection(call, "No addresses resolved")],
  [
    /^name resolution failed: cannot look up/,
    (call) => `Name resolution failed for target ${call.target}`,
  ],
  [/^name resolution failed: (.*)/s, (_, cause = "") => cause],
  [
    /^trying to send message larger than max \(\d+ vs\. (\d+)/,
    (_, limit) => `Attempted to send message with a size larger than ${limit}`,
  ],
  [
    /^grpc: failed to decompress/,
    (call) => `Failed to decompress ${call.encoding}-encoded message`,
  ],
];

const onServer: readonly Rewording<string>[] = [
  ...onBothSides,
  [/^context deadline exceeded/, () => "Deadline exceeded"],
  [
    /^(unknown (method|service)|malformed method name)/,
    (path) => `The server does not implement the method ${path}`,
  ],
  [/^malformed grpc-timeout: "(.*)"/s, (_, value = "") => invalidTimeoutDetails(value)],
  [
    /^trying to send message larger than max \((\d+) vs\. (\d+)/,
    // grpc-js counts the 5-byte prefix in this text.
    (_, size, limit) => `Sent message larger than max (${Number(size) + 5} vs. ${limit})`,
  ],
  [/^grpc: failed to decompress/, () => "Failed to decompress message"],
  [
    /^grpc: Decompressor is not installed for grpc-encoding (.*)/,
    (_, name) => `Received message compressed with unsupported encoding ${name}`,
  ],
  [
    /^received more than one/,
    (path) => `Received a second request message for server streaming method ${path}`,
  ],
  [/^received no /, (path) => `Received no request message for server streaming method ${path}`],
];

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
export function clientFailure(code: Status, message: string, call: FailedCall): StatusObject {
  const metadata = new Metadata();
  if (message === closingText)
    return { code: Status.UNAVAILABLE, details: channelClosedDetails, metadata };
  if (call.resolverError && message.startsWith("name resolution failed"))
    return controlPlaneStatus(call.resolverError.code, call.resolverError.details);
  return { code, details: reword(onClient, message, call), metadata };
}

/** Returns the details of a call to `path` that the server's transport has failed. */
export function serverFailureDetails(message: string, path: string): string {
  return reword(onServer, message, path);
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

export function invalidTimeoutDetails(value: string): string {
  return `Invalid grpc-timeout value "${value}"`;
}

function noConnection({ policy }: FailedCall, cause: string): string {
  const prefix = "No connection established. Last error: ";
  const text = `${prefix}${cause}. Resolution note: `;
  // The other policies of grpc-js quote the error of a pick_first child.
  return policy === "pick_first" ? text : `${policy}: ${prefix}${text}`;
}

function reword<Context>(
  table: readonly Rewording<Context>[],
  message: string,
  context: Context,
): string {
  for (const [pattern, textOf] of table) {
    const match = pattern.exec(message);
    if (match !== null) return textOf(context, ...match.slice(1));
  }
  return message;
}
