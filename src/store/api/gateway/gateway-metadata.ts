// Converts the headers of a gateway request to gRPC metadata. Only the token, `Grpc-Metadata-*`,
// the timeout, the trace context and a web page's origin are forwarded.

import { Status, StatusError } from "../../../base/status.ts";

type Headers = Readonly<Record<string, string | undefined>>;

const prefix = "grpc-metadata-";
const nameForm = /^[0-9a-z_.-]+$/;
const valueForm = /^[\x20-\x7e]*$/;
const base64Form = /^[A-Za-z0-9+/]*={0,2}$/;

/** Transport headers, which a client may not set through `Grpc-Metadata-*`. */
const reserved: ReadonlySet<string> = new Set([
  "connection",
  "content-type",
  "host",
  "origin",
  "te",
]);

/**
 * Returns the metadata as alternating names and values. Throws a `StatusError` if a header is
 * malformed.
 */
export function metadataOf(headers: Headers): string[] {
  const metadata: string[] = [];
  const { origin, host = headers[":authority"] ?? "" } = headers;
  // CrossSiteGuard compares these two.
  if (origin !== undefined) metadata.push(":authority", host, "origin", origin);
  const timeout = headers["grpc-timeout"];
  if (timeout !== undefined) metadata.push("grpc-timeout", checkTimeout(timeout));
  for (const name of Object.keys(headers)) {
    const value = headers[name] as string;
    if (name === "authorization" || name === "traceparent" || name === "tracestate") {
      if (valueForm.test(value)) metadata.push(name, value);
    } else if (name.startsWith(prefix)) {
      addOwn(metadata, name.slice(prefix.length), value);
    }
  }
  return metadata;
}

/**
 * Like `metadataOf`, for the handshake of a WebSocket. A browser cannot set its headers, so etcd also
 * takes the token from the cookie `token` or from the subprotocols "Bearer, TOKEN".
 *
 * A browser adds cookies on behalf of any page, and lets that page read a WebSocket. Unlike in etcd,
 * the cookie therefore does not count for a page of another origin.
 */
export function webSocketMetadataOf(headers: Headers): string[] {
  const { origin, host, cookie = "", "sec-websocket-protocol": protocols = "" } = headers;
  const isOwnPage = origin === undefined || origin.replace(/^https?:\/\//, "") === host;
  const cookieToken = isOwnPage ? /(?:^|;) *token="?([^;"]+)/.exec(cookie)?.[1] : undefined;
  const token = cookieToken ?? /^Bearer, *(\S+)/.exec(protocols)?.[1];
  return metadataOf(token === undefined ? headers : { ...headers, authorization: token });
}

function addOwn(metadata: string[], name: string, value: string): void {
  if (!nameForm.test(name) || reserved.has(name) || name.startsWith("grpc-")) return;
  if (name.endsWith("-bin") && !base64Form.test(value)) {
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      `invalid binary header ${prefix}${name}: illegal base64 data`,
    );
  }
  if (valueForm.test(value)) metadata.push(name, value);
}

/** Validates a `grpc-timeout` value and clamps it to the eight digits that gRPC allows. */
function checkTimeout(text: string): string {
  const parts = /^([0-9]{1,18})([HMSmun])$/.exec(text);
  if (parts === null) {
    throw new StatusError(Status.INVALID_ARGUMENT, `invalid grpc-timeout: ${text}`);
  }
  const [, count = "", unit = ""] = parts;
  return count.length <= 8 ? text : `99999999${unit}`;
}
