// Finds the end of each JSON value in a request body, which may hold several. The scanner builds no
// values and limits the nesting depth. Its errors use the texts of Go's encoding/json, because
// clients compare them.

import type { Steps } from "../../../base/async/steps.ts";

/** Malformed JSON input. The message is sent to the client. */
export class JsonError extends Error {
  override readonly name = "JsonError";
}

/** Bytes of JSON processed between yields. A single string is never split. */
export const stepBytes = 16 * 1024;
/** Maximum nesting depth of arrays and objects. */
const maxDepth = 10_000;

const quote = 0x22;
const backslash = 0x5c;
const openBrace = 0x7b;
const openBracket = 0x5b;
const comma = 0x2c;
const colon = 0x3a;
const minus = 0x2d;
const plus = 0x2b;
const dot = 0x2e;

/** Returns the offset of the next non-whitespace byte, or `source.length` if there is none. */
export function skipSpace(source: Buffer, at: number): number {
  let next = at;
  while (next < source.length && isSpace(source[next] as number)) next++;
  return next;
}

/**
 * Returns the offset just past the value that starts at `at`. Throws a `JsonError` if the value is
 * malformed or incomplete.
 */
export function scanValue(source: Buffer, at: number): Steps<number> {
  return new Scanner(source).value(at);
}

/** Works like `scanValue` for a string, a number or a literal such as `true`. */
export function scanScalar(source: Buffer, at: number): number {
  return new Scanner(source).scalar(source[at] as number, at);
}

/**
 * Skips ASCII characters that need no escape in a string. After 1 KiB it switches to a regular
 * expression, which is faster for megabytes of base64.
 */
function skipPlain(source: Buffer, start: number): number {
  let at = start;
  for (const end = Math.min(source.length, start + 1024); at < end; at++) {
    const byte = source[at] as number;
    if (byte === quote || byte === backslash || byte < 0x20 || byte > 0x7e) return at;
  }
  while (at < source.length) {
    const text = source.toString("latin1", at, at + stepBytes);
    const plain = /^[ !#-[\]-~]*/.exec(text)?.[0].length ?? 0;
    at += plain;
    if (plain < text.length) break;
  }
  return at;
}

class Scanner {
  readonly #source: Buffer;
  /** The brackets that are currently open, outermost first. */
  readonly #open: number[] = [];

  constructor(source: Buffer) {
    this.#source = source;
  }

  *value(start: number): Steps<number> {
    const source = this.#source;
    let at = start;
    for (let yieldedAt = at; ; ) {
      at = skipSpace(source, at);
      const byte = this.#byte(at);
      if (byte === openBrace || byte === openBracket) {
        this.#open.push(byte);
        if (this.#open.length > maxDepth) throw unexpected(byte, "exceeded max depth");
        at = skipSpace(source, at + 1);
        const first = this.#byte(at);
        if (first === byte + 2) {
          this.#open.pop();
          at++;
        } else if (byte === openBrace) {
          at = this.#name(at);
          continue;
        } else {
          continue;
        }
      } else {
        at = this.scalar(byte, at);
      }
      if (at - yieldedAt > stepBytes) {
        yieldedAt = at;
        yield;
      }
      const next = this.#afterValue(at);
      if (next < 0) return at + (-next - 1);
      at = next;
    }
  }

  /**
   * Returns the offset of the next value. If the top-level value ends after n more bytes, returns
   * -1 - n.
   */
  #afterValue(start: number): number {
    let at = start;
    for (;;) {
      const inside = this.#open.at(-1);
      if (inside === undefined) return -1 - (at - start);
      at = skipSpace(this.#source, at);
      const byte = this.#byte(at);
      if (byte === inside + 2) {
        this.#open.pop();
        at++;
      } else if (byte === comma) {
        at = skipSpace(this.#source, at + 1);
        return inside === openBrace ? this.#name(at) : at;
      } else {
        const where = inside === openBrace ? "object key:value pair" : "array element";
        throw unexpected(byte, `after ${where}`);
      }
    }
  }

  /** Scans an object key and its colon, and returns the offset after the colon. */
  #name(at: number): number {
    const byte = this.#byte(at);
    if (byte !== quote) throw unexpected(byte, "looking for beginning of object key string");
    const end = skipSpace(this.#source, this.#string(at));
    const after = this.#byte(end);
    if (after !== colon) throw unexpected(after, "after object key");
    return end + 1;
  }

  scalar(byte: number, at: number): number {
    if (byte === quote) return this.#string(at);
    if (byte === minus || isDigit(byte)) return this.#number(at);
    if (byte === 0x74) return this.#word("true", at);
    if (byte === 0x66) return this.#word("false", at);
    if (byte === 0x6e) return this.#word("null", at);
    throw unexpected(byte, "looking for beginning of value");
  }

  #word(word: string, at: number): number {
    for (let i = 1; i < word.length; i++) {
      const byte = this.#byte(at + i);
      if (byte !== word.charCodeAt(i)) {
        throw unexpected(byte, `in literal ${word} (expecting '${word[i]}')`);
      }
    }
    return at + word.length;
  }

  #string(start: number): number {
    const source = this.#source;
    for (let at = skipPlain(source, start + 1); at < source.length; at++) {
      const byte = source[at] as number;
      if (byte === quote) return at + 1;
      if (byte < 0x20) throw unexpected(byte, "in string literal");
      if (byte !== backslash) continue;
      at++;
      const escaped = this.#byte(at);
      if (escaped === 0x75) {
        for (let i = 1; i <= 4; i++) {
          const digit = this.#byte(at + i);
          if (!isHex(digit)) throw unexpected(digit, "in \\u hexadecimal character escape");
        }
        at += 4;
      } else if (!escapes.has(escaped)) {
        throw unexpected(escaped, "in string escape code");
      }
    }
    throw unexpectedEof();
  }

  #number(start: number): number {
    const source = this.#source;
    let at = start;
    if (source[at] === minus) {
      at++;
      const digit = this.#byte(at);
      if (!isDigit(digit)) throw unexpected(digit, "in numeric literal");
    }
    if (source[at] === 0x30) at++;
    else at = skipDigits(source, at);
    if (source[at] === dot) {
      const digit = this.#byte(at + 1);
      if (!isDigit(digit)) throw unexpected(digit, "after decimal point in numeric literal");
      at = skipDigits(source, at + 1);
    }
    if (source[at] === 0x65 || source[at] === 0x45) {
      at++;
      if (source[at] === plus || source[at] === minus) at++;
      const digit = this.#byte(at);
      if (!isDigit(digit)) throw unexpected(digit, "in exponent of numeric literal");
      at = skipDigits(source, at);
    }
    return at;
  }

  #byte(at: number): number {
    if (at >= this.#source.length) throw unexpectedEof();
    return this.#source[at] as number;
  }
}

const escapes: ReadonlySet<number> = new Set([...Buffer.from('bfnrt\\/"')]);

function unexpectedEof(): JsonError {
  return new JsonError("unexpected EOF");
}

function unexpected(byte: number, where: string): JsonError {
  return new JsonError(`invalid character ${quoteByte(byte)} ${where}`);
}

/** Quotes a byte as Go's JSON errors do. */
function quoteByte(byte: number): string {
  if (byte === 0x27) return "'\\''";
  const short = shortEscapes.get(byte);
  if (short !== undefined) return `'${short}'`;
  const hex = byte.toString(16);
  if (byte < 0x20 || byte === 0x7f) return `'\\x${hex.padStart(2, "0")}'`;
  if ((byte >= 0x80 && byte <= 0xa0) || byte === 0xad) return `'\\u${hex.padStart(4, "0")}'`;
  return `'${String.fromCharCode(byte)}'`;
}

const shortEscapes: ReadonlyMap<number, string> = new Map([
  [7, "\\a"],
  [8, "\\b"],
  [9, "\\t"],
  [10, "\\n"],
  [11, "\\v"],
  [12, "\\f"],
  [13, "\\r"],
  [backslash, "\\\\"],
]);

function isSpace(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}

function isHex(byte: number): boolean {
  return isDigit(byte) || (byte >= 0x61 && byte <= 0x66) || (byte >= 0x41 && byte <= 0x46);
}

function skipDigits(source: Buffer, start: number): number {
  let at = start;
  while (at < source.length && isDigit(source[at] as number)) at++;
  return at;
}
