// Formats a value for display as plain text, indented JSON or a hex dump.

import type { ShownValue, ValueView } from "../../api.ts";
import { formatBytes } from "../lib/format.ts";
import { visibleText } from "../lib/visible-text.ts";
import { indentJson, isValidJson } from "./json-layout.ts";

export type ValueFormat = "text" | "json" | "hex";

/** Longest JSON text that is indented. Longer text would block the browser for seconds. */
const maxIndentedLength = 256 * 1024;
const maxHexRows = 4096;
const maxPreviewLength = 160;

/** Returns the format in which a value is shown by default. */
export function defaultFormat(value: ValueView): ValueFormat {
  if (!("text" in value)) return "hex";
  return jsonText(value) === undefined ? "text" : "json";
}

/**
 * Returns the value as indented JSON, or undefined unless it is a complete JSON object or array
 * within the size limit. Scalars are just as readable as plain text.
 */
export function jsonText(value: ValueView): string | undefined {
  if (!("text" in value) || value.truncated || value.text.length > maxIndentedLength)
    return undefined;
  if (!/^\s*[[{]/.test(value.text)) return undefined;
  const json = value.text.replace(/^\ufeff/, "");
  return isValidJson(json) ? indentJson(json) : undefined;
}

/** Returns a hex dump with 16 bytes per line: the offset, the bytes and their ASCII characters. */
export function hexText(value: ValueView, maxRows = maxHexRows): string {
  const bytes = bytesOf(value);
  const rows: string[] = [];
  for (let at = 0; at < bytes.length && rows.length < maxRows; at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const ascii = row.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "."));
    rows.push(`${at.toString(16).padStart(6, "0")}  ${hex.padEnd(47)}  ${ascii.join("")}`);
  }
  if (rows.length * 16 < bytes.length) rows.push("...");
  return rows.join("\n");
}

export function valuePreview(value: ShownValue): string {
  if ("masked" in value) return "•••••••• (secret)";
  if (!("text" in value)) return `${formatBytes(value.bytes)} of binary data`;
  const line = value.text.replace(/\s+/g, " ").trim();
  const start = visibleText(line.slice(0, maxPreviewLength));
  return line.length > maxPreviewLength ? `${start}…` : start || "(empty)";
}

export function toBase64(bytes: Uint8Array): string {
  const parts: string[] = [];
  // A call can take only a limited number of arguments.
  for (let at = 0; at < bytes.length; at += 8192) {
    parts.push(String.fromCharCode(...bytes.subarray(at, at + 8192)));
  }
  return btoa(parts.join(""));
}

export function bytesOf(value: ValueView): Uint8Array {
  if ("text" in value) return new TextEncoder().encode(value.text);
  return Uint8Array.from(atob(value.base64), (character) => character.charCodeAt(0));
}
