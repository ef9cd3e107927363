// A view describes one result in every output format, and does no I/O. Without colours, the
// formats `simple`, `json` and `fields` match etcdctl's output byte for byte.

import { escapeLine } from "../../base/text/escape-controls.ts";
import type { ResponseHeader } from "../../client/kv/results.ts";
import type { Colors } from "../terminal/cli-io.ts";
import { type GoJson, type GoStruct, omitEmpty } from "./go-json.ts";

/** Control characters in a string are escaped when it is printed. Bytes are printed unchanged. */
export type Output = string | Uint8Array;

/** `fields` and `table` default to `simple`. */
export interface View {
  simple(style: Style): Output;
  /** Returns a document with etcdctl's field names, order and omissions. */
  json(style: Style): GoJson;
  fields?(style: Style): string;
  table?(style: TableStyle): string;
}

export interface Style {
  readonly hex: boolean;
  readonly colors: Colors;
  /** True if no script is expected to read the output, so that a table need not have etcdctl's rows. */
  readonly isForPerson?: boolean;
}

export interface TableStyle extends Style {
  /** Draws a table. Columns from index `firstNumber` onwards are right-aligned. */
  draw(columns: readonly string[], rows: readonly Row[], firstNumber?: number): string;
}

type Scalar = string | number | bigint | boolean;
export type Row = readonly Scalar[];

/** Joins lines, which may contain arbitrary bytes. A line that is a list has several parts. */
export function lines(all: readonly (Output | readonly Output[])[]): Uint8Array {
  const parts: Uint8Array[] = [];
  for (const line of all) {
    for (const part of Array.isArray(line) ? line : [line]) {
      parts.push(typeof part === "string" ? Buffer.from(part) : part);
    }
    parts.push(newline);
  }
  return Buffer.concat(parts);
}

const newline = Buffer.from("\n");

/** The simple format of a result that is a table. */
export function joinedRows(rows: readonly Row[]): Output {
  return lines(rows.map((row) => row.join(", ")));
}

/** Formats one `"Name" : value` line for each value. A list repeats its name. */
export function fieldLines(fields: Record<string, Scalar | Row>, prefix = ""): string {
  const all: string[] = [];
  for (const name in fields) {
    const values = fields[name];
    for (const value of Array.isArray(values) ? values : [values]) {
      all.push(`"${prefix}${name}" : ${value}\n`);
    }
  }
  return all.join("");
}

/** Formats the fields of each item, followed by an empty line. */
export function paragraphs<Item>(items: readonly Item[], format: (item: Item) => string): string {
  return items.map((item) => `${format(item)}\n`).join("");
}

/** Formats a response's header, followed by `fields`. */
export function headerFields(
  header: ResponseHeader,
  style: Style,
  fields: Record<string, Scalar | Row> = {},
): string {
  return fieldLines({
    ClusterID: idField(header.clusterId, style),
    MemberID: idField(header.memberId, style),
    // Responses that do not involve keys have no revision.
    ...(header.revision > 0 && { Revision: header.revision }),
    RaftTerm: header.raftTerm,
    ...fields,
  });
}

export function headerJson({ clusterId, memberId, revision, raftTerm }: ResponseHeader): GoStruct {
  return omitEmpty({ cluster_id: clusterId, member_id: memberId, revision, raft_term: raftTerm });
}

/** Returns a protobuf response as JSON, which omits empty fields. */
export function responseJson(header: ResponseHeader | undefined, fields: GoStruct = {}): GoStruct {
  return { header: header && headerJson(header), ...omitEmpty(fields) };
}

/** A successful change. `sentence` is the confirmation for the human-readable formats. */
export function doneView(header: ResponseHeader, sentence: string): View {
  return {
    simple: () => `${escapeLine(sentence)}\n`,
    json: () => responseJson(header),
    fields: (style) => headerFields(header, style),
  };
}

export function idField(id: bigint, { hex }: Style): string | bigint {
  return hex ? id.toString(16) : id;
}

/** Formats a lease ID as 16 hexadecimal digits. */
export function leaseHex(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, "0");
}

/** Formats bytes as `\x61\x62`. */
export function hexBytes(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) text += `\\x${byte.toString(16).padStart(2, "0")}`;
  return text;
}

/** Escapes control characters other than newline, which would break a table and could control the terminal. */
export function cellText(bytes: Uint8Array, { hex }: Style): string {
  if (hex) return hexBytes(bytes);
  return Buffer.from(bytes)
    .toString()
    .replace(/[^\P{Cc}\n]/gu, (char) => hexBytes(Buffer.from(char, "latin1")));
}
