// Validates call heads and reply headers. Only values that every transport can carry are allowed,
// so that programs are portable between transports.

import { typeName } from "../../../base/encoding/to-bytes.ts";
import type { StatusError } from "../../../base/status.ts";
import { usageError } from "../../usage-error.ts";
import type { CallHead, Headers } from "../transport.ts";

export const defaultConnectTimeoutMs = 5_000;
export const defaultMaxMessageBytes = 4 * 1024 * 1024;
/** Maximum total size of header names and values. */
export const maxHeadersBytes = 8 * 1024;

const pathPattern = /^[\w.~$-]+$/;
const namePattern = /^[0-9a-z_.-]+$/;
const valuePattern = /^[\x20-\x7e]*$/;

/** Header names that the transports use themselves. */
const reservedNames: ReadonlySet<string> = new Set([
  "accept-encoding",
  "connection",
  "content-encoding",
  "content-length",
  "content-type",
  "expect",
  "host",
  "keep-alive",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
]);

export function isReserved(name: string): boolean {
  return reservedNames.has(name) || name.startsWith("grpc-") || name.startsWith("connect-");
}

/** Throws a StatusError with INVALID_ARGUMENT if the head cannot be sent. */
export function checkHead(head: CallHead): void {
  const { service, endpoint, contentType, headers } = head;
  if (!pathPattern.test(service)) throw invalid("service", service, "letters, digits and _.~$-");
  if (!pathPattern.test(endpoint)) throw invalid("endpoint", endpoint, "letters, digits and _.~$-");
  if (!valuePattern.test(contentType))
    throw invalid("content type", contentType, "printable ASCII");
  checkHeaders(headers);
}

/** Reports whether every transport can carry this header. */
export function isPortableHeader(name: string, value: string): boolean {
  return namePattern.test(name) && !isReserved(name) && valuePattern.test(value);
}

/** Throws a StatusError with INVALID_ARGUMENT if the headers cannot be sent. */
export function checkHeaders(headers: Headers): void {
  let bytes = 0;
  for (const name in headers) {
    const value = headers[name] as string;
    if (!namePattern.test(name))
      throw invalid("header", name, "lower-case letters, digits and _.-");
    if (isReserved(name))
      throw invalid("header", name, "names that are not reserved by a transport");
    if (typeof value !== "string" || !valuePattern.test(value)) {
      throw invalid(`value of header "${name}"`, value, "strings of printable ASCII");
    }
    bytes += name.length + value.length;
  }
  if (bytes <= maxHeadersBytes) return;
  const text = `Cannot send ${bytes} bytes of headers: at most ${maxHeadersBytes} are allowed`;
  throw usageError(text);
}

function invalid(what: string, value: unknown, allowed: string): StatusError {
  const shown = String(value).slice(0, 100);
  return usageError(`Cannot use ${JSON.stringify(shown)} as ${what}: use only ${allowed}`);
}

/**
 * Returns the headers' entries. Also accepts a Map or a fetch Headers object, which JavaScript
 * callers pass.
 */
export function headerEntries(headers: Headers): Iterable<[string, string]> {
  // A falsy value means no headers, as in `headers: token && { token }`.
  if (!headers) return [];
  if (typeof headers !== "object" || headers instanceof Promise) {
    const text = `Cannot use ${typeName(headers)} as headers: pass an object with string values`;
    throw usageError(text);
  }
  if (!(Symbol.iterator in headers)) return Object.entries(headers);
  return headers as unknown as Iterable<[string, string]>;
}
