// The lines of a site's request log:
//
//     HOST METHOD PATH STATUS LATENCYms BYTESB VISITOR INSTANCE [failed: CAUSE]
//
// A line is printable ASCII, and only the cause contains spaces. Every other character is escaped
// before it reaches the disk, so a visitor cannot forge a field or a line, or control a terminal.

import type { RequestRecord } from "../model/request-reports.ts";

/** The fields of a request, or the text of a line that is not a request. Escapes are kept. */
export type RequestLine = Omit<RequestRecord, "at"> | { readonly notice: string };

const absent = "-";
/** These also match the backslash, so that an escape is unambiguous. */
const unsafeInField = /[^!-[\]-~]/g;
const unsafeInCause = /[^ -[\]-~]/g;
const linePattern = /^(\S+) (\S+) (\S+) (\d+|-) (\S+)ms (\d+)B (\S+) (\S+)(?: failed: (.*))?\n$/;

export function formatRequestLine(record: RequestRecord): string {
  const { host, method, path, status, latencyMs, bytes, visitor, instance, cause } = record;
  const request = `${toField(host)} ${toField(method)} ${toField(path)}`;
  const response = `${status || absent} ${Math.round(latencyMs)}ms ${bytes}B`;
  const failure = cause === undefined ? "" : ` failed: ${escapeAll(cause, unsafeInCause)}`;
  return `${request} ${response} ${toField(visitor)} ${toField(instance)}${failure}\n`;
}

export function parseRequestLine(line: string): RequestLine {
  const match = linePattern.exec(line);
  if (!match) return { notice: line.trimEnd() };
  const fields = match.slice(1).map((field) => (field === absent ? undefined : field));
  const [
    host = "",
    method = "",
    path = "",
    status = 0,
    latencyMs,
    bytes,
    visitor = "",
    instance,
    cause,
  ] = fields;
  const response = { status: Number(status), latencyMs: Number(latencyMs), bytes: Number(bytes) };
  return { host, method, path, ...response, visitor, instance, cause };
}

function toField(text: string | undefined): string {
  return text ? escapeAll(text, unsafeInField) : absent;
}

function escapeAll(text: string, unsafe: RegExp): string {
  // Most text needs no escape, and a search is cheaper than a replacement with a callback.
  return text.search(unsafe) < 0 ? text : text.replace(unsafe, escapeCharacter);
}

function escapeCharacter(character: string): string {
  const digits = character.charCodeAt(0).toString(16);
  return digits.length > 2 ? `\\u${digits.padStart(4, "0")}` : `\\x${digits.padStart(2, "0")}`;
}
