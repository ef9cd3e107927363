// Reads the HTTP/1.1 messages in one direction of a connection.
//
// The clients of a site share the connections to its instances. If an instance and this reader
// disagreed on where a message ends, one client could smuggle a request into another's exchange
// (RFC 9112, section 11.2). The reader therefore rejects every form that parsers are known to read
// differently: a bare CR or LF, whitespace before a colon, a folded line, more than one header that
// states the length, and any transfer coding other than exactly "chunked".
//
// A lenient reader also accepts the irregular heads that Caddy accepts from an app. It repairs them
// and marks the connection for closing, so that a misjudged end cannot affect another exchange.

export interface Field {
  /** In lower case. */
  readonly name: string;
  /** The line as it was received, in Latin-1 and with its CRLF. */
  readonly line: string;
}

export interface Head {
  /** The method and the target are empty in a response, and the status is 0 in a request. */
  readonly method: string;
  readonly target: string;
  readonly status: number;
  readonly startLine: string;
  readonly isHttp11: boolean;
  readonly fields: Field[];
  /** The body's length as the headers state it. */
  length: number | "chunked" | undefined;
  /** The options of the Connection header, in lower case. */
  options: Set<string> | undefined;
}

/**
 * A piece of a message. A Buffer is a view of body data in the chunk. A string is a line of the
 * chunked framing without its extensions, or a trailer. A number is the status for an invalid
 * message, after which the reader must not be used.
 */
export type Part = Head | Buffer | string | 400 | 431;

export const safeMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
/** Longest head, chunk header or trailer section. */
const maxHeadBytes = 65_536;
const maxLenientHeadBytes = 262_144;
/** Each continuation copies the line, so a long one would take quadratic time. */
const maxFoldedBytes = 8_192;
const requestLine = /^([\w-]+) ([!-~\x80-\xff]+) HTTP\/1\.([01])\r\n$/;
const statusLine = /^HTTP\/1\.([01]) ([1-9]\d\d)(?: [\t -~\x80-\xff]*)?\r\n$/;
const fieldLine = /^[\w!#$%&'*+.^`|~-]+:[\t -~\x80-\xff]*\r\n$/;
const chunkLine = /^(0{0,8}[\da-fA-F]{1,12})(?:;[\t -~\x80-\xff]*)?\r\n$/;
const lengthLine = /^content-length:[ \t]*(\d{1,15})[ \t]*\r\n$/i;
const codingLine = /^transfer-encoding:[ \t]*chunked[ \t]*\r\n$/i;

export class MessageReader {
  /** The offset in the chunk at which the last `read` stopped. */
  offset = 0;
  /** What is wrong with an invalid message. It never quotes a header's value, which may be secret. */
  problem = "";
  readonly #kind: "request" | "response";
  readonly #isLenient: boolean;
  #isRepaired = false;
  /** What the next line is, after `#dataBytes` bytes of a body. */
  #expected: "head" | "chunk-size" | "chunk-end" | "trailer" = "head";
  #dataBytes = 0;
  #sectionBytes = 0;
  #line = "";
  #head: Head | undefined;

  constructor(kind: "request" | "response", { isLenient = false } = {}) {
    this.#kind = kind;
    this.#isLenient = isLenient;
  }

  /** The valid beginning of a head that is incomplete or invalid. */
  get partialHead(): Head | undefined {
    return this.#head;
  }

  /** Whether the last message is complete and the next one has not begun. */
  get isBetween(): boolean {
    return this.#expected === "head" && this.#dataBytes === 0 && !this.#head && this.#line === "";
  }

  /** Sets the length of the body that follows. With Infinity, all further bytes are body data. */
  expectBody(length: number | "chunked"): void {
    this.#expected = length === "chunked" ? "chunk-size" : "head";
    this.#dataBytes = length === "chunked" ? 0 : length;
  }

  /** Returns the part that begins at `start`, or undefined if the chunk ends before it does. */
  read(chunk: Buffer, start: number): Part | undefined {
    if (this.#dataBytes > 0) {
      this.offset = Math.min(chunk.length, start + this.#dataBytes);
      this.#dataBytes -= this.offset - start;
      return chunk.subarray(start, this.offset);
    }
    const maxBytes = this.#isLenient ? maxLenientHeadBytes : maxHeadBytes;
    for (let at = start; at < chunk.length; at = this.offset) {
      const end = chunk.indexOf(10, at) + 1;
      this.offset = end || chunk.length;
      this.#sectionBytes += this.offset - at;
      if (this.#sectionBytes > maxBytes) {
        this.problem = `its headers exceed ${maxBytes / 1_024} KiB`;
        return 431;
      }
      const line = this.#line + chunk.toString("latin1", at, this.offset);
      this.#line = end === 0 ? line : "";
      const part = end === 0 ? undefined : this.#readLine(line);
      if (part === undefined) continue;
      if (part === 400) this.problem = this.#describeInvalid(line);
      if (this.#expected !== "trailer") this.#sectionBytes = 0;
      return part;
    }
    return undefined;
  }

  #readLine(line: string): Part | undefined {
    const isEmpty = line === "\r\n";
    switch (this.#expected) {
      case "head":
        return this.#readHeadLine(line);
      case "chunk-size": {
        const digits = chunkLine.exec(this.#isLenient ? `${line.trimEnd()}\r\n` : line)?.[1];
        if (digits === undefined) return 400;
        this.#dataBytes = Number.parseInt(digits, 16);
        this.#expected = this.#dataBytes === 0 ? "trailer" : "chunk-end";
        return `${this.#dataBytes.toString(16)}\r\n`;
      }
      case "chunk-end":
        this.#expected = "chunk-size";
        return isEmpty ? line : 400;
      case "trailer":
        if (isEmpty) this.#expected = "head";
        return isEmpty || fieldLine.test(line) ? line : 400;
    }
  }

  #readHeadLine(line: string): Part | undefined {
    const head = this.#head;
    if (line !== "\r\n") {
      const error = head ? addField(head, line) : this.#beginHead(line);
      return error && this.#isLenient ? this.#repair(line) : error;
    }
    // Empty lines before a message are ignored (RFC 9112, section 2.2).
    this.#head = undefined;
    if (head && this.#isRepaired) head.options = new Set(head.options).add("close");
    return head;
  }

  #repair(line: string): Part | undefined {
    this.#isRepaired = true;
    if (!line.endsWith("\r\n")) return this.#readHeadLine(`${line.slice(0, -1)}\r\n`);
    return this.#head && repairField(this.#head, line) ? undefined : 400;
  }

  #describeInvalid(line: string): string {
    if (this.#expected !== "head") return "its chunked encoding is invalid";
    if (!this.#head) return "its first line is invalid";
    const name = /^[\w-]{1,64}(?= *:)/.exec(line)?.[0];
    return name ? `its ${name} header is invalid` : "a header's name is invalid";
  }

  #beginHead(startLine: string): 400 | undefined {
    const isRequest = this.#kind === "request";
    const match = (isRequest ? requestLine : statusLine).exec(startLine);
    if (!match) return 400;
    this.#head = {
      method: (isRequest && match[1]) || "",
      target: (isRequest && match[2]) || "",
      status: isRequest ? 0 : Number(match[2]),
      startLine,
      isHttp11: match[isRequest ? 3 : 1] === "1",
      fields: [],
      length: undefined,
      options: undefined,
    };
    return undefined;
  }
}

function addField(head: Head, line: string): 400 | undefined {
  if (!fieldLine.test(line)) return 400;
  const name = line.slice(0, line.indexOf(":")).toLowerCase();
  head.fields.push({ name, line });
  if (name === "connection") {
    head.options ??= new Set();
    for (const option of line.slice(11).split(",")) head.options.add(option.trim().toLowerCase());
  } else if (name === "content-length" || name === "transfer-encoding") {
    const isChunked = head.isHttp11 && codingLine.test(line);
    const length = isChunked ? "chunked" : Number(lengthLine.exec(line)?.[1]);
    if (head.length !== undefined || Number.isNaN(length)) return 400;
    head.length = length;
  }
  return undefined;
}

/** Handles a line that `addField` has rejected. Returns false if its meaning is unclear. */
function repairField(head: Head, line: string): boolean {
  const last = head.fields.at(-1);
  if (/^[ \t]/.test(line)) {
    if (!last || last.line.length > maxFoldedBytes || !fieldLine.test(`folded:${line}`))
      return false;
    head.fields.splice(-1, 1, { ...last, line: `${last.line.slice(0, -2)} ${line.slice(1)}` });
    return last.name !== "content-length" && last.name !== "transfer-encoding";
  }
  // Chunked encoding overrides a length (RFC 9112, section 6.3).
  if (head.isHttp11 && codingLine.test(line) && head.length !== "chunked") {
    head.length = "chunked";
    return true;
  }
  const length = lengthLine.exec(line)?.[1];
  if (length !== undefined) return head.length === "chunked" || head.length === Number(length);
  // A header with a space in its name is dropped.
  return /^[\w-]+ [\w -]*:/.test(line);
}

/** Returns the values of a header joined with commas, or "" if there are none. */
export function headerOf({ fields }: Head, wanted: string): string {
  let values = "";
  for (const { name, line } of fields) {
    if (name === wanted) values += `${values && ","}${line.slice(name.length + 1).trim()}`;
  }
  return values;
}

/** Returns a copy of `head` in which the header `name`, which is in lower case, has only `value`. */
export function withHeader(head: Head, name: string, value: string): Head {
  const others = head.fields.filter((field) => field.name !== name);
  return { ...head, fields: [...others, { name, line: `${name}: ${value}\r\n` }] };
}

/** Whether the sender keeps the connection open after this exchange. */
export function isPersistent({ isHttp11, options }: Head): boolean {
  return !options?.has("close") && (isHttp11 || options?.has("keep-alive") === true);
}

/** Whether a response consists of server-sent events, and announces no end. */
export function isEventStream(response: Head): boolean {
  if (typeof response.length === "number") return false;
  return /^text\/event-stream\b/i.test(headerOf(response, "content-type"));
}
