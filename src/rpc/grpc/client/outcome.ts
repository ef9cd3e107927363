// How a call has ended, read from what came: trailers, a response that is not gRPC, or the end of its stream.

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

/** Those of a call whose status is UNKNOWN because the server's number is none of gRPC's. */
export class OddStatusTrailers extends Metadata {
  readonly code: number;

  constructor(code: number, trailers: Metadata) {
    super();
    this.code = code;
    this.merge(trailers);
  }
}

/** One that no server has told. */
export function ownOutcome(code: StatusCode, message: string): Outcome {
  return { code, message, trailers: new Metadata() };
}

/** Undefined for the response headers of a gRPC server that has more to say. */
export function outcomeOfHeaders(headers: HeaderList, isLast: boolean): Outcome | undefined {
  const httpStatus = headers[1];
  const contentType = findHeader(headers, "content-type") ?? "";
  if (httpStatus === "200" && isGrpcContentType(contentType)) {
    return isLast ? outcomeOfTrailers(headers) : undefined;
  }
  // Proxies put a status beside their error page.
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
  const isOdd = code === Status.UNKNOWN && status !== "2" && /^-?\d{1,9}$/.test(status);
  return {
    code,
    message,
    trailers: isOdd ? new OddStatusTrailers(Number(status), trailers) : trailers,
  };
}

/** `isLost`: the whole connection has ended. */
export function outcomeOfReset(errorCode: number, reason: string, isLost: boolean): Outcome {
  // Too long to be kept for a repeat, or repeated too often; no server has begun it all the same.
  const trailers = errorCode === ErrorCode.REFUSED_STREAM ? new UnsentTrailers() : new Metadata();
  if (isLost) {
    return { code: Status.UNAVAILABLE, message: `error reading from server: ${reason}`, trailers };
  }
  const text = `stream terminated by RST_STREAM with error code: ${errorCodeName(errorCode)}`;
  const message = reason === resetByPeer ? text : `${text}: ${reason}`;
  return { code: codeOfReset(errorCode), message, trailers };
}
