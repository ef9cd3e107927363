// Derives a call's final status from its trailers, from a non-gRPC response, or from a stream
// reset.

import { Status, type StatusCode } from "../../../base/status.ts";
import { findHeader } from "../../http2/header-rules.ts";
import { ErrorCode, errorCodeName, type HeaderList, resetByPeer } from "../../http2/types.ts";
import { Metadata } from "../metadata.ts";
import { UnsentTrailers } from "../rpc-error.ts";
import {
  codeOfHttpStatus,
  codeOfReset,
  decodeStatusMessage,
  isGrpcContentType,
  parseStatusCode,
} from "../status-text.ts";

export interface Outcome {
  readonly code: StatusCode;
  readonly message: string;
  readonly trailers: Metadata;
}

/**
 * The trailers of a call whose status is reported as UNKNOWN because the server sent a nonstandard
 * code. `code` holds that code.
 */
export class NonstandardStatusTrailers extends Metadata {
  readonly code: number;

  constructor(code: number, trailers: Metadata) {
    super();
    this.code = code;
    this.merge(trailers);
  }
}

/** Returns an outcome that the client decided itself, without trailers from a server. */
export function localOutcome(code: StatusCode, message: string): Outcome {
  return { code, message, trailers: new Metadata() };
}

/**
 * Returns the outcome that the response headers imply, or undefined if they start a normal gRPC
 * response.
 */
export function outcomeOfHeaders(headers: HeaderList, isLast: boolean): Outcome | undefined {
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

export function outcomeOfTrailers(headers: HeaderList): Outcome {
  const status = findHeader(headers, "grpc-status");
  const trailers = Metadata.fromHeaders(headers);
  if (status === undefined) {
    const message = "server closed the stream without sending a grpc-status";
    return { code: Status.INTERNAL, message, trailers };
  }
  const text = findHeader(headers, "grpc-message");
  const code = status === "0" ? Status.OK : parseStatusCode(status);
  const message = text ? decodeStatusMessage(text) : "";
  const isNonstandard = code === Status.UNKNOWN && status !== "2" && /^-?\d{1,9}$/.test(status);
  return {
    code,
    message,
    trailers: isNonstandard ? new NonstandardStatusTrailers(Number(status), trailers) : trailers,
  };
}

/** Returns the outcome of a reset stream. `isLost` is true if the whole connection has closed. */
export function outcomeOfReset(errorCode: number, reason: string, isLost: boolean): Outcome {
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
