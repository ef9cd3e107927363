// Derives a call's final status from its trailers, from a non-gRPC response, or from a stream
// reset.

import { Status, type StatusCode } from "../../../base/status.ts";
import { findHeader } from "../../http2/header-rules.ts";
import { ErrorCode, errorCodeName, type HeaderList, resetByPeer } from "../../http2/types.ts";
import { type Failure, failureOf, LocalTrailers } from "../failure.ts";
import type { ReadFailure } from "../message-reader.ts";
import { Metadata } from "../metadata.ts";
import { UnsentTrailers } from "../rpc-error.ts";
import {
  codeOfHttpStatus,
  codeOfReset,
  decodeStatusMessage,
  isGrpcContentType,
  parseStatusCode,
} from "../status-text.ts";
import type { Subchannel } from "../subchannel/subchannel.ts";

export interface Outcome {
  readonly code: StatusCode;
  readonly message: string;
  readonly trailers: Metadata;
}

/** A stream that ended without a status. */
export interface StreamReset {
  readonly errorCode: number;
  readonly reason: string;
  /** True if the whole connection has closed. */
  readonly isLost: boolean;
  /** The error code of the server's GOAWAY frame, if it sent one. */
  readonly goAwayCode: number | undefined;
}

/**
 * Interprets what arrives on a call's stream. gRPC implementations disagree about responses that
 * are not well formed, so the grpc-js layer supplies its own rules. `headers` are the response
 * headers, and `source` is the subchannel that delivered the response.
 */
export interface ResponseRules {
  /** Returns undefined if the headers start a response that the call should read. */
  ofHeaders(headers: HeaderList, isLast: boolean, source?: Subchannel): Outcome | undefined;
  metadataOf(headers: HeaderList): Metadata;
  ofTrailers(trailers: HeaderList, headers: HeaderList, source?: Subchannel): Outcome;
  ofMissingTrailers(headers: HeaderList): Outcome;
  ofBadMessage(failure: ReadFailure, headers: HeaderList, limitBytes: number): Failure;
  ofReset(reset: StreamReset, headers: HeaderList): Outcome;
}

/** The default rules, which give grpc-go's codes and messages. */
export const standardResponseRules: ResponseRules = {
  ofHeaders: outcomeOfHeaders,
  metadataOf: (headers) => Metadata.fromHeaders(headers),
  ofTrailers: outcomeOfTrailers,
  ofMissingTrailers: () =>
    localOutcome(failureOf(Status.INTERNAL, "server closed the stream without sending trailers")),
  ofBadMessage: (failure) => failure,
  ofReset: outcomeOfReset,
};

/** Returns an outcome that the client decided itself, without trailers from a server. */
export function localOutcome({ code, message, reason }: Failure): Outcome {
  return { code, message, trailers: new LocalTrailers(reason) };
}

/**
 * Returns the outcome that the response headers imply, or undefined if they start a normal gRPC
 * response.
 */
function outcomeOfHeaders(headers: HeaderList, isLast: boolean): Outcome | undefined {
  const httpStatus = headers[1];
  const contentType = findHeader(headers, "content-type") ?? "";
  if (httpStatus === "200" && isGrpcContentType(contentType)) {
    return isLast ? outcomeOfTrailers(headers) : undefined;
  }
  // Some proxies add a grpc-status header to their error page.
  const status = findHeader(headers, "grpc-status");
  if (status !== undefined && (isLast || status !== "0")) return outcomeOfTrailers(headers);
  const message =
    httpStatus === "200"
      ? `received unexpected content-type ${JSON.stringify(contentType)}`
      : `unexpected HTTP status code received from server: ${httpStatus}`;
  const code = codeOfHttpStatus(Number(httpStatus));
  return { code, message, trailers: Metadata.fromHeaders(headers) };
}

function outcomeOfTrailers(headers: HeaderList): Outcome {
  const status = findHeader(headers, "grpc-status");
  const trailers = Metadata.fromHeaders(headers);
  if (status === undefined) {
    const message = "server closed the stream without sending a grpc-status";
    return { code: Status.INTERNAL, message, trailers };
  }
  const text = findHeader(headers, "grpc-message");
  const code = status === "0" ? Status.OK : parseStatusCode(status);
  const message = text ? decodeStatusMessage(text) : "";
  return { code, message, trailers };
}

function outcomeOfReset({ errorCode, reason, isLost }: StreamReset): Outcome {
  // A refused call gets here if it was too large to buffer or was refused too often. Either way, no
  // server processed it.
  const trailers = errorCode === ErrorCode.REFUSED_STREAM ? new UnsentTrailers() : new Metadata();
  if (isLost) {
    return { code: Status.UNAVAILABLE, message: `error reading from server: ${reason}`, trailers };
  }
  const text = `stream terminated by RST_STREAM with error code: ${errorCodeName(errorCode)}`;
  const message = reason === resetByPeer ? text : `${text}: ${reason}`;
  return { code: codeOfReset(errorCode), message, trailers };
}
