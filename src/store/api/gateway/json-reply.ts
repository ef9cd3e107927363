// Writes a call's responses to an HTTP client that may be slow: one JSON object for a unary call,
// or one line for each message of a stream. Large responses are converted in chunks as the client
// reads them, and backpressure is applied to the call.

import { Status, type StatusCode } from "../../../base/status.ts";
import type { LocalCallListener } from "../../../rpc/grpc/local-connection.ts";
import { frameHeaderBytes, writeFrameHeader } from "../../../rpc/grpc/message-reader.ts";
import type { HttpReply } from "../../../rpc/http2/http-handler.ts";
import { outOfService } from "../../../wire/errors.ts";
import { FairTaskQueue } from "../limits/fair-task-queue.ts";
import { httpStatusOf, jsonHeaders, sendStatus, statusJson } from "./gateway-status.ts";
import { chunkBytes, JsonStream } from "./json-stream.ts";
import { jsonOfMessage } from "./message-to-json.ts";
import type { Route } from "./routes.ts";

type Headers = Readonly<Record<string, string>>;

const maxUnreadBytes = 256 * 1024 * 1024;
/** The client of a unary call is disconnected if it reads nothing for this long. */
const stallMs = 60_000;
/** grpc-gateway exposes the call's response headers with the `grpc-metadata-` prefix. */
const okHeaders: Headers = { ...jsonHeaders, "grpc-metadata-content-type": "application/grpc" };

/**
 * State shared by all responses of one gateway. New calls are refused while too many bytes of unary
 * responses are unread.
 */
export class Replies {
  readonly turns = new FairTaskQueue();
  readonly arePaced = true;
  unreadBytes = 0;
  /** The bytes of stream messages that are being assembled or written. */
  heldBytes = 0;

  get isFull(): boolean {
    return this.unreadBytes > maxUnreadBytes;
  }
}

export class JsonReply implements LocalCallListener {
  /**
   * Called with the number of bytes received since the backlog was last empty, and with 0 when it
   * empties.
   */
  onBuffered: (bytes: number) => void = () => {};
  readonly reply: HttpReply;
  readonly #route: Route;
  readonly #common: Headers;
  readonly #replies: Replies;
  /** The JSON of a unary response that is small enough to send in one write. */
  #short = "{}";
  #stream: JsonStream | undefined;
  #lines: LineAssembler | undefined;
  #pumping: Promise<void> | undefined;
  #countedBytes = 0;
  #isAbandoned = false;

  /** The `common` headers are added to the response. */
  constructor(route: Route, reply: HttpReply, common: Headers, all: Replies) {
    this.#route = route;
    this.reply = reply;
    this.#common = common;
    this.#replies = all;
  }

  /** Resolves when everything received so far has been written. */
  get written(): Promise<void> | undefined {
    return this.#pumping;
  }

  onMessage(source: Buffer, start: number, end: number): void {
    if (!this.#route.streamsOut && end - start <= chunkBytes) {
      this.#short = jsonOfMessage(this.#route.response, source, start, end);
      return;
    }
    const header = Buffer.allocUnsafe(frameHeaderBytes);
    writeFrameHeader(header, false, end - start);
    this.onFrames(header, 0, frameHeaderBytes);
    this.onFrames(source, start, end);
  }

  onFrames(source: Uint8Array, start: number, end: number): void {
    if (this.#isAbandoned) return;
    if (this.#stream === undefined) {
      const { response, streamsOut } = this.#route;
      this.#stream = new JsonStream(response, streamsOut ? ['{"result":', "}\n"] : ["", ""]);
      if (streamsOut) this.#lines = new LineAssembler(this.#replies);
      this.reply.head(200, { ...this.#common, ...okHeaders });
    }
    this.#stream.add(source, start, end);
    this.#count(this.#countedBytes + end - start);
    this.#pumping ??= this.#pump(this.#stream);
  }

  onEnd(code: StatusCode, message: string, cause?: string): void {
    const [reply, common, isOk] = [this.reply, this.#common, code === Status.OK];
    // Clients such as Patroni move to another member after a lost connection, but not after an error.
    if (message === outOfService.message && reply.hangUp) {
      this.abandon();
      reply.hangUp();
    } else if (this.#route.streamsOut) {
      const line = isOk ? "" : `{"error":${statusJson(code, message)}}\n`;
      if (this.#stream !== undefined) void this.#endWith(line);
      else reply.send(httpStatusOf(code), isOk ? common : { ...common, ...jsonHeaders }, line);
    } else if (this.#stream !== undefined) {
      if (isOk) void this.#endWith("");
      else this.#abort();
    } else if (isOk) reply.send(200, { ...common, ...okHeaders }, this.#short);
    else sendStatus(reply, common, code, message, cause);
  }

  /** Stops writing because the client has disconnected. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#lines?.release();
  }

  async #pump(stream: JsonStream): Promise<void> {
    const stall = this.#route.streamsOut
      ? undefined
      : setTimeout(() => this.#abort(), stallMs).unref();
    // Wait for one microtask so that the parts of a message are converted together.
    await undefined;
    try {
      while (!this.#isAbandoned) {
        const isLong = stream.waitingBytes > chunkBytes;
        // More bytes may have arrived while waiting for a queued step that produced no text, so try
        // again.
        const text =
          (isLong && (await this.#replies.turns.call(() => stream.next()))) || stream.next();
        if (text === "" || this.#isAbandoned) break;
        for (const chunk of this.#lines?.add(text) ?? [Buffer.from(text)]) {
          await this.reply.write(chunk);
          if (this.#isAbandoned) break;
        }
        stall?.refresh();
      }
    } catch {
      this.#abort();
    }
    clearTimeout(stall);
    this.#pumping = undefined;
    // Report an empty backlog even if a partial field remains. Otherwise backpressure would keep
    // the rest of that field from arriving.
    this.#count(0);
  }

  #count(bytes: number): void {
    if (!this.#route.streamsOut) this.#replies.unreadBytes += bytes - this.#countedBytes;
    this.#countedBytes = bytes;
    this.onBuffered(bytes);
  }

  async #endWith(line: string): Promise<void> {
    await this.#pumping;
    if (this.#isAbandoned) return;
    if (this.#stream?.isMidMessage) return this.#abort();
    if (line !== "") await this.reply.write(Buffer.from(line));
    this.reply.end();
  }

  /**
   * Aborts the response. Sending a second response to one request closes the connection, so the
   * client cannot mistake a truncated body for a complete one.
   */
  #abort(): void {
    this.abandon();
    this.reply.send(500, {}, "");
  }
}

const maxLineBytes = 64 * 1024 * 1024;
/** The limit for all streams of a gateway together. */
const maxHeldBytes = 256 * 1024 * 1024;

/**
 * Regroups the JSON of a stream so that each write holds exactly one message. Over HTTP/1.1, a
 * write becomes one chunk. etcd sends its streams that way, and clients such as etcd3-py and
 * etcd3gw parse each chunk as one JSON document.
 *
 * A message must be held in memory to be written whole. Beyond the limits above it is written in
 * several chunks instead, but two messages never share one.
 */
class LineAssembler {
  readonly #all: { heldBytes: number };
  #parts: Buffer[] = [];
  #bytes = 0;

  /** `all` counts the bytes that the gateway's streams hold. */
  constructor(all: { heldBytes: number }) {
    this.#all = all;
  }

  /**
   * Adds text in which a newline ends each message, and yields the chunks that are ready. A chunk
   * counts as held until the caller asks for the next one.
   */
  *add(text: string): Generator<Buffer> {
    for (let start = 0; start < text.length; ) {
      const lineEnd = text.indexOf("\n", start) + 1;
      const part = Buffer.from(text.slice(start, lineEnd || text.length));
      start = lineEnd || text.length;
      this.#parts.push(part);
      this.#bytes += part.length;
      this.#all.heldBytes += part.length;
      if (lineEnd === 0 && this.#bytes < maxLineBytes && this.#all.heldBytes < maxHeldBytes) return;
      const parts = this.#parts.splice(0);
      yield parts.length === 1 ? part : Buffer.concat(parts.splice(0));
      this.release();
    }
  }

  /** Drops whatever is held. */
  release(): void {
    this.#all.heldBytes -= this.#bytes;
    this.#bytes = 0;
    this.#parts = [];
  }
}
