// Text files as editors and shells save them: UTF-8, UTF-16 or UTF-32, with a byte-order mark or without, with any line
// ends. An old code page is never guessed: byte 0xE9 is é in Paris and й in Moscow, and a path with the wrong one is
// another path.

import { isUtf8 } from "node:buffer";
import { Status, StatusError } from "../status.ts";

/** Names the file, the line if one is to blame, and what to do. */
export class EncodingError extends StatusError {
  override readonly name = "EncodingError";

  constructor(file: string, state: string) {
    super(Status.INVALID_ARGUMENT, `Cannot read ${file}: ${state}. Save it in the encoding UTF-8.`);
  }
}

/** The text without byte-order marks, its lines ended by "\n". `file` is for messages. Throws EncodingError. */
export function decodeTextFile(bytes: Uint8Array, file: string): string {
  return parseTextFile(bytes, file, (text) => text);
}

/**
 * What `parse` makes of the text. Bytes of an old code page are let pass where `parse` drops them, as in comments; if one
 * is in a string of the result (arrays, objects, Maps), this throws EncodingError. `parse` is synchronous.
 */
export function parseTextFile<T>(bytes: Uint8Array, file: string, parse: (text: string) => T): T {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const wide = decodeWide(buffer, file);
  const text = (wide ?? buffer.toString()).replace(/\r{1,2}\n|\r/g, "\n").replace(/^\uFEFF+/gm, "");
  const zero = text.indexOf("\0");
  if (zero >= 0) {
    const line = text.slice(0, zero).split("\n").length;
    throw new EncodingError(file, `line ${line} has zero bytes: it is no text, or partly UTF-16`);
  }
  if (wide !== undefined || isUtf8(buffer)) return parse(text);

  // Each unreadable place carries its line through the parser.
  const marked = text
    .split("\n")
    .map((line, index) => line.replace(/\uFFFD+/g, `\uFFFD${index + 1}\uFFFD`))
    .join("\n");
  const notUtf8 = (line: string | undefined) =>
    new EncodingError(file, `line ${line} is not UTF-8, but perhaps an old code page ("ANSI")`);
  let result: T;
  try {
    result = parse(marked);
  } catch {
    throw notUtf8(markedLine(marked));
  }
  const line = markedLine(result);
  if (line !== undefined) throw notUtf8(line);
  return result;
}

/** Undefined unless it is UTF-16 or UTF-32. Without a mark the zeros of a first character in ASCII tell, as in YAML. */
function decodeWide(bytes: Buffer, file: string): string | undefined {
  const start = bytes.toString("hex", 0, 4);
  const width = /^(0000feff|fffe0000|000000..|..000000)/.test(start) ? 4 : 2;
  if (width === 2 && !/^(feff|fffe|00..|..00)/.test(start)) return undefined;
  const isBigEndian = /^(00|feff)/.test(start);
  try {
    if (width === 2) {
      const little = isBigEndian ? Buffer.from(bytes).swap16() : bytes;
      return new TextDecoder("utf-16le", { fatal: true }).decode(little);
    }
    let text = "";
    for (let at = 0; at < bytes.length; at += 4) {
      text += String.fromCodePoint(isBigEndian ? bytes.readUInt32BE(at) : bytes.readUInt32LE(at));
    }
    return text;
  } catch {
    throw new EncodingError(file, `it begins as UTF-${width * 8}, but is cut off or damaged`);
  }
}

function markedLine(parsed: unknown): string | undefined {
  // A Set visits what is added meanwhile, and once only: YAML's aliases can form circles.
  const values = new Set([parsed]);
  for (const value of values) {
    if (typeof value === "string") {
      const line = /\uFFFD(\d+)/.exec(value)?.[1];
      if (line !== undefined) return line;
    } else if (typeof value === "object" && value !== null && !ArrayBuffer.isView(value)) {
      for (const [key, inner] of value instanceof Map ? value : Object.entries(value)) {
        values.add(key).add(inner);
      }
    }
  }
  return undefined;
}
