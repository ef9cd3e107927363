// Converts between call heads and HTTP requests. A call is `POST /service/endpoint` with the
// message's content type. As in the Connect protocol, a stream uses a type such as
// "application/connect+json", and prefixes each message with a flag and a length.

import { Status } from "../../../base/status.ts";
import { findHeader, joinedValue } from "../../../rpc/http2/header-rules.ts";
import { isReserved } from "../calls/call-head.ts";
import type { CallFailure, CallHead, Headers } from "../transport.ts";

const timeoutName = "connect-timeout-ms";
/** The Connect protocol limits the timeout to ten digits. */
const maxTimeoutMs = 9_999_999_999;
const callPath = /^[^/?]*\/([^/?]+)\/([^/?]+)(?:\?|$)/;
const streamType = /^([a-z]+\/)connect\+(.+)$/;

export function streamContentType(contentType: string): string {
  return contentType.replace("/", "/connect+");
}

/** Returns the HTTP/2 request headers as a flat list of names and values. */
export function requestHeaders(
  head: CallHead,
  timeoutMs: number,
  isStream: boolean,
  target: { readonly authority: string; readonly secure: boolean },
): string[] {
  const { service, endpoint, contentType, headers } = head;
  const list = [":method", "POST", ":scheme", target.secure ? "https" : "http"];
  list.push(":path", `/${service}/${endpoint}`, ":authority", target.authority);
  list.push("content-type", isStream ? streamContentType(contentType) : contentType);
  list.push("connect-protocol-version", "1");
  if (timeoutMs !== Number.POSITIVE_INFINITY) {
    list.push(timeoutName, String(Math.min(Math.ceil(timeoutMs), maxTimeoutMs)));
  }
  for (const name in headers) list.push(name, headers[name] as string);
  return list;
}

/** Returns the application's headers, without pseudo-headers and reserved headers. */
export function applicationHeaders(list: readonly string[]): Headers {
  const headers: Record<string, string> = {};
  for (let i = 0; i + 1 < list.length; i += 2) {
    const name = list[i] as string;
    if (name.charCodeAt(0) === 0x3a || isReserved(name) || name === "__proto__") continue;
    headers[name] = joinedValue(name, headers[name], list[i + 1] as string);
  }
  return headers;
}

export interface HttpCall {
  readonly head: CallHead;
  readonly isStream: boolean;
}

export interface HttpRefusal extends CallFailure {
  readonly httpStatus: number;
}

/** Parses a request. `list` is a flat list of lower-case header names and their values. */
export function readRequest(
  method: string,
  path: string,
  list: readonly string[],
): HttpCall | HttpRefusal {
  const [, service, endpoint] = callPath.exec(path) ?? [];
  if (!service || !endpoint) {
    return refusal(404, Status.UNIMPLEMENTED, "the path must be /service/endpoint");
  }
  if (method !== "POST") return refusal(405, Status.UNIMPLEMENTED, "the method must be POST");
  const encoding = findHeader(list, "content-encoding") ?? "identity";
  if (encoding !== "identity") {
    return refusal(415, Status.UNIMPLEMENTED, `the content encoding ${encoding} is not supported`);
  }
  const timeout = findHeader(list, timeoutName);
  if (timeout !== undefined && !/^\d{1,10}$/.test(timeout)) {
    return refusal(400, Status.INVALID_ARGUMENT, `${timeoutName} is not a number of milliseconds`);
  }
  // Requiring a content type prevents CSRF. A web page can POST without one to any address, with no
  // CORS preflight.
  const full = findHeader(list, "content-type");
  if (full === undefined) {
    const text = "the content type is missing: set content-type: application/json";
    return refusal(415, Status.INVALID_ARGUMENT, text);
  }
  const parameters = full.indexOf(";");
  const mediaType = (parameters === -1 ? full : full.slice(0, parameters)).trim().toLowerCase();
  const isStream = streamType.test(mediaType);
  const head = {
    service,
    endpoint,
    contentType: isStream ? mediaType.replace(streamType, "$1$2") : mediaType,
    headers: applicationHeaders(list),
    timeoutMs: timeout === undefined ? Number.POSITIVE_INFINITY : Number(timeout),
  };
  return { head, isStream };
}

function refusal(httpStatus: number, code: CallFailure["code"], message: string): HttpRefusal {
  return { httpStatus, code, message };
}
