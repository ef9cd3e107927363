// Reads audit records from several logs and merges them by time. Records travel in batches of one
// chunk, which bounds the memory and avoids a promise per line.

import { isUtf8 } from "node:buffer";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { isRecord, parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import type { AuditRecord } from "../../wire/audit-record.ts";
import type { Log, LogFile } from "./log-files.ts";
import { PartJoiner } from "./part-joiner.ts";

export type Warn = (message: string) => void;

/** No member writes a line this long. Its start is dropped, and it counts as damaged. */
const maxLineBytes = 32 * 1024 * 1024;
const recordStart = '{"time":"';
const newline = Buffer.from("\n");
/**
 * Matches a complete record of a successful call with one ASCII key, as members write it. Most lines
 * have this form, and matching is several times faster than parsing. Any other line is parsed.
 */
const singleKeyRecord = new RegExp(
  [
    /^\{"time":"([^"\\]*)","member":"([^"\\]*)","operation":"(Put|Txn|DeleteRange|Range)",/,
    /"caller":\{[^{}]*\},"result":"ok","revision":\d+,/,
    /"keys":\[\{"action":"\w+","key":"([ !#-[\]-~]*)"(?:,"lease":"\w+"|,"deleted":\d+)?\}\]\}$/,
  ]
    .map(({ source }) => source)
    .join(""),
);

/**
 * Yields all records, oldest first. The records of one log keep their order. A record whose only key
 * does not start with `keyPrefix` may be reduced to its time, member and operation.
 */
export async function* readRecords(
  logs: readonly Log[],
  warn: Warn,
  keyPrefix = "",
): AsyncGenerator<AuditRecord[]> {
  const all = logs.map((log) => ({
    rest: readLog(log, warn, keyPrefix),
    batch: [] as AuditRecord[],
    at: 0,
  }));
  try {
    for (let sources = all; ; ) {
      for (const source of sources.filter(({ batch, at }) => at === batch.length)) {
        source.batch = (await source.rest.next()).value ?? [];
        source.at = 0;
      }
      sources = sources.filter(({ batch }) => batch.length > 0);
      let [first] = sources;
      if (!first) return;
      const merged: AuditRecord[] = [];
      do {
        for (const other of sources)
          if (isEarlier(other.batch[other.at]!, first.batch[first.at]!)) first = other;
        merged.push(first.batch[first.at++]!);
      } while (first.at < first.batch.length);
      yield merged;
    }
  } finally {
    for (const { rest } of all) await rest.return(undefined);
  }
}

function isEarlier(a: AuditRecord, b: AuditRecord): boolean {
  return a.time === b.time ? (a.revision ?? 0) < (b.revision ?? 0) : a.time < b.time;
}

/** Yields no empty batch. */
async function* readLog(
  log: Log,
  warn: Warn,
  keyPrefix: string,
): AsyncGenerator<AuditRecord[], undefined> {
  for await (const file of log) {
    const parser = new RecordParser(file.name, keyPrefix);
    for await (const chunk of contentOf(file, warn)) {
      const records = parser.push(chunk);
      if (records.length > 0) yield records;
    }
    const rest = parser.finish(warn);
    if (rest.length > 0) yield rest;
  }
}

/** Yields the decompressed bytes as far as they are readable, and then a line feed. */
async function* contentOf({ name, chunks }: LogFile, warn: Warn): AsyncGenerator<Buffer> {
  try {
    let content = await peek(chunks);
    if (content.start.startsWith("1f8b"))
      content = await peek(pipeline(content.all, createGunzip({ chunkSize: 65_536 }), () => {}));
    if (/^(fffe|feff|0000feff|7b00|007b|0000007b)/.test(content.start)) {
      const encoding = /^0000|0000$/.test(content.start) ? "UTF-32" : "UTF-16";
      const hint = "convert it to UTF-8, or copy the member's file unchanged";
      throw new OperationError(`cannot read ${name}: its encoding is ${encoding}`, hint);
    }
    yield* content.all;
  } catch (error) {
    if (error instanceof OperationError) throw error;
    warn(`cannot read ${name} to its end: ${errorText(error)}`);
  }
  yield newline;
}

/** Returns the first four bytes in hexadecimal, and the whole input. */
async function peek(chunks: LogFile["chunks"]) {
  const rest = chunks[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  while (head.length < 4) {
    const { done, value } = await rest.next();
    if (done) break;
    head = Buffer.concat([head, Buffer.from(value)]);
  }
  async function* all(): AsyncGenerator<Buffer> {
    yield head;
    for await (const chunk of { [Symbol.asyncIterator]: () => rest })
      yield Buffer.isBuffer(chunk) ? chunk : Buffer.from(chunk);
  }
  return { start: head.toString("hex", 0, 4), all: all() };
}

class RecordParser {
  readonly #name: string;
  readonly #keyPrefix: string;
  readonly #joiner = new PartJoiner();
  #partial: Buffer[] = [];
  #partialBytes = 0;
  #lines = 0;
  #damagedLines = 0;
  #firstDamagedLine = 0;
  #hasText = false;
  #hasRecords = false;
  #isUtf8 = true;

  constructor(name: string, keyPrefix: string) {
    this.#name = name;
    this.#keyPrefix = keyPrefix;
  }

  /** Returns the records of the lines that `chunk` completes. */
  push(chunk: Buffer): AuditRecord[] {
    const end = chunk.lastIndexOf(newline);
    if (end < 0) {
      this.#partial.push(chunk);
      this.#partialBytes += chunk.length;
      if (this.#partialBytes > maxLineBytes) this.#startLine(Buffer.from("\0"));
      return [];
    }
    const bytes = Buffer.concat([...this.#partial, chunk.subarray(0, end)]);
    this.#startLine(chunk.subarray(end + 1));
    const isValid = isUtf8(bytes);
    const records: AuditRecord[] = [];
    for (const line of bytes.toString().split("\n")) {
      // Trimming also removes a byte order mark.
      const record = this.#parse(line.trim());
      if (!record) continue;
      if (!isValid && JSON.stringify(record).includes("\uFFFD")) this.#isUtf8 = false;
      this.#joiner.push(record, records);
      this.#hasRecords = true;
    }
    return records;
  }

  /** Reports the file's faults, and returns a last record that lacks its end. */
  finish(warn: Warn): AuditRecord[] {
    const records: AuditRecord[] = [];
    this.#joiner.flush(records);
    const [name, count, first] = [this.#name, this.#damagedLines, this.#firstDamagedLine];
    if (count === 1) warn(`${name} has 1 damaged line (line ${first})`);
    if (count > 1) warn(`${name} has ${count} damaged lines (the first is line ${first})`);
    if (this.#joiner.incompleteRecords > 0)
      warn(`${name} has only some lines of a long record together, so keys may be missing`);
    if (this.#hasText && !this.#hasRecords) warn(`${name} has no audit records`);
    if (!this.#isUtf8)
      warn(
        `${name} is not UTF-8, but perhaps an old code page ("ANSI"), so some keys cannot match`,
      );
    return records;
  }

  #startLine(start: Buffer): void {
    this.#partial = [start];
    this.#partialBytes = start.length;
  }

  #parse(line: string): AuditRecord | undefined {
    this.#lines++;
    this.#hasText ||= line !== "";
    const fields = this.#keyPrefix && singleKeyRecord.exec(line);
    if (fields && !fields[4]!.startsWith(this.#keyPrefix))
      return { time: fields[1]!, member: fields[2]!, operation: fields[3]! };
    // A power failure can leave zeros in place of a file's last blocks.
    const mayBeTorn = line[0] === "{" || line[0] === "\0";
    if (!mayBeTorn && !line.includes(recordStart)) return undefined;
    const value = parseJsonObject(line);
    if (isAuditRecord(value)) return value;
    if (value && !("operation" in value && "time" in value)) return undefined;
    this.#damagedLines++;
    this.#firstDamagedLine ||= this.#lines;
    if (!mayBeTorn) return undefined;
    // The next record may have been appended directly to a torn one.
    const next = parseJsonObject(line.slice(line.lastIndexOf(recordStart)));
    return isAuditRecord(next) ? next : undefined;
  }
}

/** Checks the fields whose types the search relies on. A schema would double the time per line. */
function isAuditRecord(value: unknown): value is AuditRecord {
  if (!isRecord(value)) return false;
  const { time, member, operation, caller, keys = [] } = value;
  return (
    typeof time === "string" &&
    typeof member === "string" &&
    typeof operation === "string" &&
    (caller === undefined || isCaller(caller)) &&
    Array.isArray(keys) &&
    keys.every(isKey)
  );
}

function isCaller(it: unknown): boolean {
  return (
    isRecord(it) &&
    [it.name, it.address, it.library, it.onBehalfOf, it.onBehalfOfAddress].every(isOptionalText)
  );
}

function isKey(it: unknown): boolean {
  return isRecord(it) && [it.key, it.keyBase64, it.end, it.endBase64].every(isOptionalText);
}

function isOptionalText(value: unknown): boolean {
  return value === undefined || typeof value === "string";
}
