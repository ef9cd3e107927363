// Follows the HTTP/1.1 messages on a forwarded connection without changing them, to find the
// moments at which no request is in flight. Message lengths follow RFC 9112, section 6.3.
//
// Anything unexpected makes the connection opaque: another protocol, an upgrade, a message that
// ends with the connection, or ambiguous framing. An opaque connection is never idle, so it stays
// with its instance. A connection to an instance is never shared between clients, so even a wrong
// result could not mix their messages.

/** Longest start line, header line or chunk header. */
const maxLineBytes = 65_536;
const maxPipelined = 1_000;
export const safeMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);

interface Head {
  /** The method of a request, or the status of a response. */
  readonly subject: string;
  length: number | "chunked" | undefined;
  /** Whether the connection stays open after this exchange. */
  isPersistent: boolean;
}

type Body = number | "chunked" | "opaque";

export class HttpExchanges {
  /** Whether a response has begun at some time, which shows that the client speaks first. */
  isHttp = false;
  /** The requests that have no final response yet, oldest first. */
  readonly #pending: Head[] = [];
  readonly #requests = new MessageReader(
    /^(?<subject>[A-Z-]+) \S+ HTTP\/1\.(?<minor>[01])$/,
    (head) => (this.#pending.push(head) > maxPipelined ? "opaque" : (head.length ?? 0)),
  );
  readonly #responses = new MessageReader(
    /^HTTP\/1\.(?<minor>[01]) (?<subject>\d{3})(?: |$)/,
    (head) => this.#responseBody(head),
  );

  /** Whether every request has its complete response. This includes a connection without data. */
  get isIdle(): boolean {
    return this.#pending.length === 0 && this.#requests.isBetween && this.#responses.isBetween;
  }

  /** Whether the requests in flight are complete and have no side effects. */
  get isRepeatable(): boolean {
    if (this.#pending.length === 0 || !this.#requests.isBetween) return false;
    return this.#pending.every(({ subject }) => safeMethods.has(subject));
  }

  fromClient(chunk: Buffer): void {
    this.#requests.read(chunk);
  }

  fromServer(chunk: Buffer): void {
    this.#responses.read(chunk);
  }

  #responseBody({ subject, length, isPersistent }: Head): Body {
    const status = Number(subject);
    const [request] = this.#pending;
    if (request === undefined || status === 101 || request.subject === "CONNECT") return "opaque";
    this.isHttp = true;
    if (status < 200) return 0;
    this.#pending.shift();
    if (!isPersistent || !request.isPersistent) return "opaque";
    const isEmpty = request.subject === "HEAD" || status === 204 || status === 304;
    return isEmpty ? 0 : (length ?? "opaque");
  }
}

/** Finds the boundaries of the messages in one direction. */
class MessageReader {
  readonly #startLine: RegExp;
  readonly #bodyOf: (head: Head) => Body;
  /** What the next line is, after `#skipBytes` bytes of a body. */
  #expected: "start" | "header" | "chunk-size" | "chunk-end" | "trailer" | "opaque" = "start";
  #skipBytes = 0;
  #line = "";
  #head: Head = { subject: "", length: undefined, isPersistent: false };

  constructor(startLine: RegExp, bodyOf: (head: Head) => Body) {
    this.#startLine = startLine;
    this.#bodyOf = bodyOf;
  }

  get isBetween(): boolean {
    return this.#expected === "start" && this.#skipBytes === 0 && this.#line === "";
  }

  read(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length && this.#expected !== "opaque") {
      if (this.#skipBytes > 0) {
        const count = Math.min(this.#skipBytes, chunk.length - at);
        this.#skipBytes -= count;
        at += count;
        continue;
      }
      const newline = chunk.indexOf(10, at);
      const end = newline < 0 ? chunk.length : newline;
      if (this.#line.length + end - at > maxLineBytes) {
        this.#expected = "opaque";
        this.#line = "";
        return;
      }
      this.#line += chunk.toString("latin1", at, end);
      at = end + 1;
      if (newline < 0) return;
      const line = this.#line;
      this.#line = "";
      if (!line.endsWith("\r") || !this.#readLine(line.slice(0, -1))) this.#expected = "opaque";
    }
  }

  /** Returns false if the connection has become opaque. */
  #readLine(line: string): boolean {
    switch (this.#expected) {
      case "start": {
        const { subject, minor } = this.#startLine.exec(line)?.groups ?? {};
        if (subject === undefined) return false;
        this.#head = { subject, length: undefined, isPersistent: minor === "1" };
        this.#expected = "header";
        return true;
      }
      case "header":
        return line === "" ? this.#beginBody() : this.#readHeader(line);
      case "chunk-size": {
        const digits = /^([\da-f]{1,12})(?:;|$)/i.exec(line)?.[1];
        if (digits === undefined) return false;
        this.#skipBytes = Number.parseInt(digits, 16);
        this.#expected = this.#skipBytes === 0 ? "trailer" : "chunk-end";
        return true;
      }
      case "chunk-end":
        this.#expected = "chunk-size";
        return line === "";
      case "trailer":
        if (line === "") this.#expected = "start";
        return true;
      case "opaque":
        return false;
    }
  }

  #readHeader(line: string): boolean {
    const name = /^(?:content-length|transfer-encoding|connection):/i.exec(line)?.[0].toLowerCase();
    if (name === undefined) return true;
    const head = this.#head;
    const value = line.slice(name.length).trim().toLowerCase();
    if (name === "connection:") {
      if (value.includes("close")) head.isPersistent = false;
      else if (value.includes("keep-alive")) head.isPersistent = true;
      return true;
    }
    if (head.length !== undefined) return false;
    if (name === "transfer-encoding:") {
      head.length = "chunked";
      return value.endsWith("chunked");
    }
    head.length = Number(value);
    return /^\d{1,15}$/.test(value);
  }

  #beginBody(): boolean {
    const body = this.#bodyOf(this.#head);
    this.#expected = body === "chunked" ? "chunk-size" : "start";
    if (typeof body === "number") this.#skipBytes = body;
    return body !== "opaque";
  }
}
