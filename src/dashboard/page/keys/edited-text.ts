// Converts a value to editable text and back. Every byte that the user did not edit is preserved.
//
// The editor knows only LF and would show a byte order mark as a character, so its text is normalized.
// To save, the editor's changes are applied to the original text instead. This keeps even mixed line
// endings. Compact JSON is indented for editing, because compacting it again gives the same bytes.

import type { ValueView } from "../../api.ts";
import { compactJson, isValidJson } from "./json-layout.ts";
import { bytesOf, jsonText } from "./value-text.ts";

/** Replaces a range of the text that `toEditableText` returned. */
export interface TextEdit {
  readonly from: number;
  readonly to: number;
  readonly insert: string;
}

/** Returns the text for the editor. A binary value is edited as hexadecimal bytes. */
export function toEditableText(value: ValueView): string {
  if (!("text" in value)) return toHex(bytesOf(value));
  return expandedJson(value) ?? splitMark(value.text).body.replace(/\r\n?/g, "\n");
}

/**
 * Converts the editor's text to the text to store. `edits` are the changes that led to it, in order
 * and without overlaps. Without them, the whole text counts as replaced.
 */
export function fromEditedText(
  text: string,
  before: ValueView,
  edits?: readonly TextEdit[],
): string {
  if (!("text" in before)) return text;
  const initial = toEditableText(before);
  if (text === initial) return before.text;
  const { mark, body } = splitMark(before.text);
  if (expandedJson(before) === undefined) {
    return mark + applyEdits(body, edits ?? [{ from: 0, to: initial.length, insert: text }]);
  }
  const json = isValidJson(text) ? compactJson(text) : text.trimEnd();
  return mark + json + body.slice(body.trimEnd().length);
}

/** Returns the value as indented JSON if it is compact JSON, apart from trailing white space. */
export function expandedJson(value: ValueView): string | undefined {
  const indented = jsonText(value);
  if (indented === undefined || !("text" in value)) return undefined;
  return compactJson(indented) === splitMark(value.text).body.trimEnd() ? indented : undefined;
}

/** Parses hexadecimal bytes, ignoring white space. Returns undefined if the text is malformed. */
export function fromHex(text: string): Uint8Array | undefined {
  const digits = text.replace(/\s+/g, "");
  if (digits.length % 2 === 1 || /[^0-9a-f]/i.test(digits)) return undefined;
  const bytes = new Uint8Array(digits.length / 2);
  return bytes.map((_, index) => Number.parseInt(digits.slice(2 * index, 2 * index + 2), 16));
}

function toHex(bytes: Uint8Array): string {
  const separator = (index: number) => (index === 0 ? "" : index % 16 === 0 ? "\n" : " ");
  const pair = (byte: number) => byte.toString(16).padStart(2, "0");
  return Array.from(bytes, (byte, index) => separator(index) + pair(byte)).join("");
}

function splitMark(text: string): { readonly mark: string; readonly body: string } {
  const mark = text.startsWith("\ufeff") ? "\ufeff" : "";
  return { mark, body: text.slice(mark.length) };
}

function applyEdits(original: string, edits: readonly TextEdit[]): string {
  const lineEnding = commonLineEnding(original);
  // The editor counts CRLF as one character, so positions are translated by walking both texts.
  let [position, offset] = [0, 0];
  const offsetOf = (wanted: number) => {
    for (; position < wanted; position++) offset += original.startsWith("\r\n", offset) ? 2 : 1;
    return offset;
  };
  const parts: string[] = [];
  for (const { from, to, insert } of edits) {
    const start = offset;
    parts.push(original.slice(start, offsetOf(from)), insert.replaceAll("\n", lineEnding));
    offsetOf(to);
  }
  parts.push(original.slice(offset));
  return parts.join("");
}

/** Returns the most frequent line ending of `text`, which new lines get. */
function commonLineEnding(text: string): string {
  const count = (pattern: RegExp) => text.match(pattern)?.length ?? 0;
  const [lf, crlf, cr] = [count(/(?<!\r)\n/g), count(/\r\n/g), count(/\r(?!\n)/g)];
  return lf >= crlf && lf >= cr ? "\n" : crlf >= cr ? "\r\n" : "\r";
}
