// Interprets responses as grpc-js does. Client libraries decide whether to retry by matching the
// codes and texts of broken responses, so those are part of the API. Unlike the transport's own
// rules, these accept any content type and read a response whatever its HTTP status is.

import type { StatusCode } from "../../../base/status.ts";
import type { Outcome, ResponseRules } from "../../grpc/client/outcome.ts";
import { Metadata as TransportMetadata } from "../../grpc/metadata.ts";
import {
  codeOfHttpStatus,
  codeOfReset,
  decodeStatusMessage,
  parseStatusCode,
} from "../../grpc/status-text.ts";
import type { Subchannel } from "../../grpc/subchannel/subchannel.ts";
import { findHeader } from "../../http2/header-rules.ts";
import { ErrorCode, type HeaderList } from "../../http2/types.ts";
import { reportLoad } from "../balancers/load-weights.ts";
import { Status } from "../constants.ts";

/**
 * Carries a received header list through the transport unchanged. As the trailers of an outcome, it
 * also marks the status as final, so that the layer never rewords a text that a server sent.
 */
export class ReceivedHeaders extends TransportMetadata {
  readonly list: HeaderList;
  /** A status code outside the standard range, such as 404, which the transport cannot carry. */
  readonly nonstandardCode: number | undefined;

  constructor(list: HeaderList, nonstandardCode?: number) {
    super();
    this.list = list;
    this.nonstandardCode = nonstandardCode;
  }

  /** The transport's retries read the server's pushback through this method. */
  override get(name: string): never {
    return findHeader(this.list, name) as never;
  }
}

export const responseRules: ResponseRules = {
  ofHeaders: (headers, isLast, source) =>
    isLast ? ofTrailers(headers, headers, source) : undefined,
  metadataOf: (headers) => new ReceivedHeaders(headers),
  ofTrailers,
  ofMissingTrailers: (headers) => ofResetCode(ErrorCode.NO_ERROR, headers),

  ofBadMessage(failure, headers, limitBytes) {
    if (isHttpError(headers)) return ofHttpStatus(headers, []);
    // grpc-js ignores the flag byte, so it takes the start of a web page for a huge length.
    const { length = 0 } = failure;
    if (length <= limitBytes) return failure;
    const message = `Received message larger than max (${length} vs ${limitBytes})`;
    return { code: Status.RESOURCE_EXHAUSTED, message };
  },

  ofReset({ errorCode, reason, isLost, goAwayCode }, headers) {
    if (!isLost) return ofResetCode(errorCode, headers);
    if (goAwayCode === ErrorCode.INTERNAL_ERROR) {
      const cause = "triggered by internal client error: Session closed with error code 2";
      return outcome(Status.INTERNAL, `Received RST_STREAM with code 2 ${cause}`);
    }
    // node:http2 resets the open streams with the code of a GOAWAY frame that reports an error.
    if (goAwayCode) return ofResetCode(goAwayCode, headers);
    const isSocketError = /^\w+ (ECONNRESET|ETIMEDOUT)$/.test(reason);
    return outcome(Status.UNAVAILABLE, isSocketError ? reason : "Connection dropped");
  },
};

const resetDetails: Readonly<Record<number, string>> = {
  [ErrorCode.NO_ERROR]: "Received RST_STREAM with code 0 (Call ended without gRPC status)",
  [ErrorCode.INTERNAL_ERROR]: "Received RST_STREAM with code 2 (Internal server error)",
  [ErrorCode.REFUSED_STREAM]: "Stream refused by server",
  [ErrorCode.CANCEL]: "Call cancelled",
  [ErrorCode.ENHANCE_YOUR_CALM]: "Bandwidth exhausted or memory limit exceeded",
  [ErrorCode.INADEQUATE_SECURITY]: "Protocol not secure enough",
};

function ofTrailers(trailers: HeaderList, headers: HeaderList, source?: Subchannel): Outcome {
  if (source !== undefined) reportLoad(source, trailers);
  const status = findHeader(trailers, "grpc-status");
  if (status === undefined) return ofHttpStatus(headers, trailers);
  const code = status === "0" ? Status.OK : parseStatusCode(status);
  const isNonstandard = code === Status.UNKNOWN && /^-?\d{1,9}$/.test(status);
  return {
    code,
    message: decodeStatusMessage(findHeader(trailers, "grpc-message") ?? ""),
    trailers: new ReceivedHeaders(trailers, isNonstandard ? Number(status) : undefined),
  };
}

function ofResetCode(errorCode: number, headers: HeaderList): Outcome {
  if (errorCode === ErrorCode.NO_ERROR && isHttpError(headers)) return ofHttpStatus(headers, []);
  const details = resetDetails[errorCode] ?? `Received RST_STREAM with code ${errorCode}`;
  return outcome(codeOfReset(errorCode), details);
}

function isHttpError(headers: HeaderList): boolean {
  return (findHeader(headers, ":status") ?? "200") !== "200";
}

function ofHttpStatus(headers: HeaderList, trailers: HeaderList): Outcome {
  const status = Number(findHeader(headers, ":status"));
  return outcome(codeOfHttpStatus(status), `Received HTTP status code ${status}`, trailers);
}

function outcome(code: StatusCode, message: string, trailers: HeaderList = []): Outcome {
  return { code, message, trailers: new ReceivedHeaders(trailers) };
}
