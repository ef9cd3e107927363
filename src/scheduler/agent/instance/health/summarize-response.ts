// Extracts from a failed HTTP check's response what tells its cause: the target of a redirect, or
// the beginning of the body.

import { escapeLine } from "../../../../base/text/escape-controls.ts";

const maxLength = 160;
const entities: Record<string, string> = { amp: "&", lt: "<", gt: ">", quot: '"', nbsp: " " };

/**
 * Returns text to append to the status, which may be empty. `response` is in latin1, and may end
 * anywhere unless `isComplete`. `redact` sees the text before it is shortened.
 */
export function summarizeResponse(
  response: string,
  isComplete: boolean,
  redact: (text: string) => string,
): string {
  const [, head = "", content = ""] = /^(.*?\n)\r?\n(.*)$/s.exec(response) ?? [];
  const location = /^location:[ \t]*(.*)/im.exec(head)?.[1];
  if (location) return `, a redirect to ${quoteLine(redact(location))}`;
  if (/^content-encoding:/im.test(head)) return "";
  const bytes = /^transfer-encoding:.*chunked/im.test(head) ? joinChunks(content) : content;
  const body = redact(Buffer.from(bytes, "latin1").toString()).trim();
  const declared = Number(/^content-length:(.*)/im.exec(head)?.[1]);
  // The last word of an incomplete body could be the first part of a secret.
  const whole = isComplete || bytes.length >= declared ? body : body.replace(/(^|\s)\S*$/, "");
  const line = whole.startsWith("<") ? redact(textOfPage(whole)) : whole;
  return line === "" ? "" : `: ${quoteLine(line)}`;
}

/** Returns the first line of a program's text, shortened and without control characters. */
export function quoteLine(text: string): string {
  const [line = ""] = text.split(/\r?\n/, 1);
  return `"${escapeLine(line.slice(0, maxLength))}${line.length > maxLength ? "..." : ""}"`;
}

function joinChunks(content: string): string {
  const header = /(?:\r\n)?([0-9a-f]+)[^\n]*\n/iy;
  let joined = "";
  for (let match = header.exec(content); match; match = header.exec(content)) {
    const end = header.lastIndex + Number.parseInt(match[1] ?? "", 16);
    joined += content.slice(header.lastIndex, end);
    header.lastIndex = end;
  }
  return joined;
}

/** The first line of an error page is only its doctype. */
function textOfPage(html: string): string {
  return html
    .replace(/<(style|script)\b.*?(<\/\1>|$)|<[^>]*(>|$)/gis, " ")
    .replace(/&(?:#x27|#39);/g, "'")
    .replace(/&(amp|lt|gt|quot|nbsp);/g, (_, name: string) => entities[name] ?? "")
    .replace(/\s+/g, " ")
    .trim();
}
