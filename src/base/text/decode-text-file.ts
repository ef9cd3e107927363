// Decodes text files as editors and shells save them: UTF-8, UTF-16 or UTF-32, with or without a
// byte-order mark, and with any line endings. A legacy code page is never guessed. Byte 0xE9 is é
// in Windows-1252 and й in Windows-1251, so a wrong guess could silently change a path.
//
// The dashboard's page also runs this code, so it must not use Node's modules.

import { Status, StatusError } from "../status.ts";

/**
 * A file that cannot be decoded. The message names the file, the line if it is known, and the
 * remedy.
 */
export class EncodingError extends StatusError {
  override readonly name = "EncodingError";

  constructor(file: string, state: string) {
    super(Status.INVALID_ARGUMENT, `Cannot read ${file}: ${state}. Save it in the encoding UTF-8.`);
  }
}

/**
 * Returns the text without byte-order marks and with "\n" line endings. `file` is used in error
 * messages. Throws an EncodingError.
 */
export function decodeTextFile(bytes: Uint8Array, file: string): string {
  return parseTextFile(bytes, file, (text) => text);
}

/**
 * Decodes the text and passes it to `parse`, which must be synchronous. Bytes that are not UTF-8
 * are tolerated where `parse` discards them, as in comments. Throws an EncodingError if any of them
 * ends up in a string of the result, which is searched through arrays, objects and Maps.
 */
export function parseTextFile<T>(bytes: Uint8Array, file: string, parse: (text: string) => T): T {
  const exact = decodeWide(bytes, file) ?? decodeUtf8(bytes);
  const text = (exact ?? new TextDecoder().decode(bytes))
    .replace(/\r{1,2}\n|\r/g, "\n")
    .replace(/^\uFEFF+/gm, "");
  const lineAt = lineCounter(text);
  const zero = text.indexOf("\0");
  if (zero >= 0) {
    const line = lineAt(zero);
    throw new EncodingError(
      file,
      `line ${line} has zero bytes: the file is binary or partly UTF-16`,
    );
  }
  if (exact !== undefined) return parse(text);

  // Replace each undecodable sequence with a marker that carries its line number through the
  // parser.
  const marked = text.replace(/\uFFFD+/g, (_, at: number) => `\uFFFD${lineAt(at)}\uFFFD`);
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

/**
 * Returns a function that maps ascending positions to line numbers. Splitting the text would take
 * many times its size in memory if its lines are short.
 */
export function lineCounter(text: string): (position: number) => number {
  let [at, line] = [0, 1];
  return (position) => {
    for (; at < position; at++) if (text[at] === "\n") line++;
    return line;
  };
}

function decodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Decodes UTF-16 or UTF-32, and returns undefined for other encodings. Without a byte-order mark,
 * the encoding is detected as in YAML, from the zero bytes of a first character that is assumed to
 * be ASCII.
 */
function decodeWide(bytes: Uint8Array, file: string): string | undefined {
  const start = [...bytes.subarray(0, 4)]
    .map((byte) => byte.toString(16).padStart(2, "0"))
    .join("");
  const width = /^(0000feff|fffe0000|000000..|..000000)/.test(start) ? 4 : 2;
  if (width === 2 && !/^(feff|fffe|00..|..00)/.test(start)) return undefined;
  const isBigEndian = /^(00|feff)/.test(start);
  try {
    if (width === 2) {
      // Node supports "utf-16be" only if it was built with full ICU data.
      const little = isBigEndian ? new Uint8Array(bytes).map((_, at) => bytes[at ^ 1] ?? 0) : bytes;
      return new TextDecoder("utf-16le", { fatal: true }).decode(little);
    }
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const points: number[] = [];
    let text = "";
    for (let at = 0; at < bytes.length; at += 4) {
      // Appending each character separately would take many times the file's size in memory.
      if (points.push(view.getUint32(at, !isBigEndian)) === 4096) {
        text += String.fromCodePoint(...points.splice(0));
      }
    }
    return text + String.fromCodePoint(...points);
  } catch {
    throw new EncodingError(file, `it begins as UTF-${width * 8}, but is cut off or damaged`);
  }
}

function markedLine(parsed: unknown): string | undefined {
  // Iterating over a Set also visits the items that are added meanwhile, each only once. That
  // matters because YAML aliases can form cycles.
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
