// Encodes JSON as protobuf according to the proto3 JSON mapping. Field names may be in camelCase or
// as in the .proto file. `null` means unset, 64-bit integers may be numbers or strings, and bytes
// may use either base64 alphabet. Unknown fields are ignored. Errors use the texts of Go's
// protojson.

import { isAscii } from "node:buffer";
import { unreachable } from "../../../base/assert.ts";
import type { Steps } from "../../../base/async/steps.ts";
import { decodeTextFile } from "../../../base/text/decode-text-file.ts";
import { integerRanges, parseInteger } from "./json-number.ts";
import { JsonError, scanScalar, scanValue, skipSpace, stepBytes } from "./json-scan.ts";
import { type Field, type MessageTable, messageTable } from "./message-table.ts";
import { MessageWriter } from "./message-writer.ts";

/** Maximum nesting depth of messages. The services apply lower limits of their own. */
const maxNesting = 1000;
/** Longest value quoted in an error message. */
const maxQuotedBytes = 4096;

const quote = 0x22;
const openBrace = 0x7b;
const closeBrace = 0x7d;
const openBracket = 0x5b;
const closeBracket = 0x5d;
const comma = 0x2c;

/**
 * Encodes the JSON in source[start, end) as protobuf. The range must hold exactly one value that
 * `scanValue` has accepted. Throws a `JsonError` if the value does not match the message type.
 */
export function* messageOfJson(
  table: MessageTable,
  source: Buffer,
  start: number,
  end: number,
): Steps<Buffer> {
  const reader = new Reader(source.subarray(start, end));
  yield* reader.message(table, 0);
  return reader.writer.finish();
}

class Reader {
  readonly writer: MessageWriter;
  readonly #source: Buffer;
  #at = 0;
  #yieldedAt = 0;

  constructor(source: Buffer) {
    this.#source = source;
    this.writer = new MessageWriter(source.length);
  }

  *message(table: MessageTable, depth: number): Steps {
    if (depth >= maxNesting) throw new JsonError("proto: exceeded max recursion depth");
    const source = this.#source;
    this.#at = skipSpace(source, this.#at);
    if (source[this.#at] !== openBrace) throw this.#unexpectedToken();
    this.#at++;
    const seen = new Set<number>();
    const seenOneofs = new Set<string>();
    for (;;) {
      if (this.#isStepDone()) yield;
      this.#skipTo();
      if (source[this.#at] === closeBrace) break;
      const nameAt = this.#at;
      const name = this.#string();
      const rawName = () => this.#raw(nameAt, scanScalar(source, nameAt));
      this.#at = skipSpace(source, this.#at) + 1;
      this.#at = skipSpace(source, this.#at);
      const field = table.byName.get(name);
      if (field === undefined) {
        this.#at = yield* scanValue(source, this.#at);
        continue;
      }
      if (seen.has(field.number)) throw this.#error(nameAt, `duplicate field ${rawName()}`);
      seen.add(field.number);
      if (this.#isNull()) {
        this.#at += 4;
        continue;
      }
      if (field.oneof !== "" && !field.repeated) {
        if (seenOneofs.has(field.oneof)) {
          const text = `error parsing ${rawName()}, oneof ${table.name}.${field.oneof} is already set`;
          throw this.#error(nameAt, text);
        }
        seenOneofs.add(field.oneof);
      }
      if (field.repeated) yield* this.#list(field, depth);
      else if (field.kind === "message") yield* this.#nested(field, depth);
      else this.#value(field, field.oneof !== "");
    }
    this.#at++;
  }

  *#list(field: Field, depth: number): Steps {
    const source = this.#source;
    if (source[this.#at] !== openBracket) throw this.#unexpectedToken();
    this.#at++;
    let run = 0;
    if (field.packed) {
      this.writer.varint(field.tag);
      run = this.writer.begin();
    }
    for (;;) {
      if (this.#isStepDone()) yield;
      this.#skipTo();
      if (source[this.#at] === closeBracket) break;
      if (field.kind === "message") yield* this.#nested(field, depth);
      else this.#value(field, true);
    }
    this.#at++;
    if (field.packed) this.writer.end(run);
  }

  *#nested(field: Field, depth: number): Steps {
    this.writer.varint(field.tag);
    const start = this.writer.begin();
    yield* this.message(messageTable(field.messageName), depth + 1);
    this.writer.end(start);
  }

  /**
   * Writes one scalar, with its tag unless the field is packed. A default value is written only if
   * `keepsZero` is true.
   */
  #value(field: Field, keepsZero: boolean): void {
    const { writer } = this;
    const at = this.#at;
    if (field.kind === "string" || field.kind === "bytes") {
      const text = this.#source[at] === quote ? this.#string() : undefined;
      const bytes = text === undefined || field.kind === "string" ? text : parseBase64(text);
      if (bytes === undefined) throw this.#invalid(field, at);
      if (bytes.length === 0 && !keepsZero) return;
      writer.varint(field.tag);
      writer.bytes(typeof bytes === "string" ? Buffer.from(bytes) : bytes);
      return;
    }
    const value = this.#integer(field, at);
    if (value === undefined || (value === 0n && !keepsZero)) return;
    if (!field.packed) writer.varint(field.tag);
    writer.varintBig(value);
  }

  /**
   * Reads a bool, enum or integer. Returns undefined for an unknown enum name, which is treated as
   * unset.
   */
  #integer(field: Field, at: number): bigint | undefined {
    const { kind } = field;
    switch (kind) {
      case "bool": {
        const word = this.#token();
        if (word === "true") return 1n;
        if (word === "false") return 0n;
        throw this.#invalid(field, at);
      }
      case "enum": {
        if (this.#source[at] === quote) {
          const value = field.enumByName?.get(this.#string());
          return value === undefined ? undefined : BigInt(value);
        }
        const value = parseInteger(this.#token(), integerRanges.int32);
        if (value === undefined) throw this.#invalid(field, at);
        return value;
      }
      case "int32":
      case "int64":
      case "uint32":
      case "uint64": {
        const text = this.#source[at] === quote ? this.#string() : this.#token();
        const value = parseInteger(text, integerRanges[kind]);
        if (value === undefined) throw this.#invalid(field, at);
        return value;
      }
      case "string":
      case "bytes":
      case "message":
        throw new JsonError(`proto: ${kind} is not a numeric type`);
      default:
        return unreachable(kind);
    }
  }

  /** Reads a number or a literal. Returns "" and consumes nothing at a string, array or object. */
  #token(): string {
    const byte = this.#source[this.#at];
    if (byte === quote || byte === openBrace || byte === openBracket) return "";
    const start = this.#at;
    this.#at = scanScalar(this.#source, start);
    return this.#source.latin1Slice(start, this.#at);
  }

  #string(): string {
    const source = this.#source;
    const start = this.#at;
    const end = source.indexOf(quote, start + 1);
    const text = source.latin1Slice(start + 1, end);
    const isPlain = !text.includes("\\") && isAscii(source.subarray(start, end));
    this.#at = isPlain ? end + 1 : scanScalar(source, start);
    return isPlain ? text : this.#decodeString(start, this.#at);
  }

  /** Decodes a string that contains escapes or non-ASCII characters. */
  #decodeString(start: number, end: number): string {
    const raw = this.#source.subarray(start, end);
    const text = raw.utf8Slice(0, raw.length);
    // Invalid UTF-8 decodes to U+FFFD, so it is detected by encoding the text again and comparing.
    if (
      Buffer.byteLength(text) !== raw.length ||
      (text.includes("\ufffd") && !raw.equals(Buffer.from(text)))
    ) {
      throw this.#syntaxError(start, "invalid UTF-8 in string");
    }
    const value = JSON.parse(text) as string;
    const lone = /[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/.exec(
      value,
    );
    if (lone !== null) {
      const code = `\\u${lone[0].charCodeAt(0).toString(16)}`;
      throw this.#syntaxError(start, `invalid escape code "\\${code}" in string`);
    }
    return value;
  }

  #isStepDone(): boolean {
    if (this.#at - this.#yieldedAt <= stepBytes) return false;
    this.#yieldedAt = this.#at;
    return true;
  }

  /** Advances to the next key, value or closing bracket. */
  #skipTo(): void {
    this.#at = skipSpace(this.#source, this.#at);
    if (this.#source[this.#at] === comma) this.#at = skipSpace(this.#source, this.#at + 1);
  }

  #isNull(): boolean {
    return this.#source[this.#at] === 0x6e;
  }

  #raw(start: number, end: number): string {
    const shown = this.#source.utf8Slice(start, Math.min(end, start + maxQuotedBytes));
    return end - start > maxQuotedBytes ? `${shown}...` : shown;
  }

  /** Returns the token at `at` for use in an error message. */
  #rawToken(at: number): string {
    const byte = this.#source[at];
    if (byte === openBrace || byte === openBracket) return String.fromCharCode(byte);
    return this.#raw(at, scanScalar(this.#source, at));
  }

  #invalid(field: Field, at: number): JsonError {
    const text = `invalid value for ${field.kind} field ${field.jsonName}: ${this.#rawToken(at)}`;
    return this.#error(at, text);
  }

  #unexpectedToken(): JsonError {
    return this.#syntaxError(this.#at, `unexpected token ${this.#rawToken(this.#at)}`);
  }

  #error(at: number, text: string): JsonError {
    return new JsonError(`proto: (line ${this.#position(at)}): ${text}`);
  }

  #syntaxError(at: number, text: string): JsonError {
    return new JsonError(`proto: syntax error (line ${this.#position(at)}): ${text}`);
  }

  /** Returns the position as "line:column", both counted from 1. */
  #position(at: number): string {
    let [line, column] = [1, 1];
    for (let before = 0; before < at; before++) {
      const byte = this.#source[before] as number;
      if (byte === 0x0a) {
        line++;
        column = 1;
      } else if ((byte & 0xc0) !== 0x80) column++;
    }
    return `${line}:${column}`;
  }
}

/**
 * Decodes standard or URL-safe base64, with or without padding. Returns undefined for anything
 * else.
 */
function parseBase64(text: string): Buffer | undefined {
  const bytes = Buffer.from(text, "base64");
  // Node skips invalid characters, so the input must be validated. Encoding it again is ten times
  // faster than the regular expression.
  if (bytes.toString("base64") === text) return bytes;
  if (!base64Form.test(text)) return parseWrappedBase64(text);
  const isPadded = text.endsWith("=");
  if (isPadded ? text.length % 4 !== 0 : text.length % 4 === 1) return undefined;
  return bytes;
}

const base64Form = /^(?:[A-Za-z0-9+/]*|[A-Za-z0-9_-]*)={0,2}$/;

/** Decodes base64 that contains line breaks. */
function parseWrappedBase64(text: string): Buffer | undefined {
  const joined = text.replaceAll(/[\r\n]/g, "");
  return joined === text ? undefined : parseBase64(joined);
}

/**
 * Decodes the messages in a request body incrementally, so that a body of several megabytes does
 * not block the event loop.
 */
export class JsonRequests {
  readonly #table: MessageTable;
  readonly #body: Buffer;
  #at = 0;

  /**
   * Throws a `StatusError` if the body has a byte-order mark but is not valid text in that
   * encoding.
   */
  constructor(table: MessageTable, body: Buffer) {
    this.#table = table;
    // Files saved on Windows often start with a byte-order mark, and clients post them unchanged.
    const isMarked =
      (body[0] ?? 0) >= 0xef && /^(efbbbf|fffe|feff)/.test(body.toString("hex", 0, 3));
    this.#body = isMarked ? Buffer.from(decodeTextFile(body, "the request")) : body;
  }

  /**
   * Returns the next message as protobuf, or undefined at the end of the body. Throws a `JsonError`
   * for malformed input.
   */
  *next(): Steps<Buffer | undefined> {
    const start = skipSpace(this.#body, this.#at);
    if (start === this.#body.length) return undefined;
    this.#at = yield* scanValue(this.#body, start);
    return yield* messageOfJson(this.#table, this.#body, start, this.#at);
  }
}
