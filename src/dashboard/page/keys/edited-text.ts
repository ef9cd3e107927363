// Converts a value to editable text and back, preserving the formatting of the original.

import type { ValueView } from "../../api.ts";
import { compactJson } from "./json-layout.ts";
import { jsonText } from "./value-text.ts";

export function toEditableText(value: ValueView): string {
  if ("text" in value) return jsonText(value) ?? value.text;
  const bytes = atob(value.base64);
  return Array.from(bytes, (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
}

/**
 * Converts edited text to the value to store. JSON that was on one line is compacted again, and
 * CRLF line endings, which a textarea drops, are restored.
 */
export function fromEditedText(text: string, before: ValueView): string {
  if (!("text" in before)) return text;
  const isJson = jsonText(before) !== undefined;
  const body = isJson ? restoreJsonStyle(text, before.text) : text;
  const hadCrlf = before.text.includes("\r\n") && !/(?:^|[^\r])\n/.test(before.text);
  return hadCrlf ? body.replace(/\r?\n/g, "\r\n") : body;
}

function restoreJsonStyle(text: string, before: string): string {
  const wasCompact = !before.trimEnd().includes("\n");
  const body = wasCompact && !jsonSyntaxError(text) ? compactJson(text) : text.trimEnd();
  return body + before.slice(before.trimEnd().length);
}

export function jsonSyntaxError(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
