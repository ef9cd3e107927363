// What a call answers, on its way to an HTTP reader that may be slow: one object, or a line for each message. What is
// long becomes JSON in turns and as fast as it is read, and the call is held back meanwhile.

import { Status, type StatusCode } from "../../../base/status.ts";
import { frameHeaderBytes, writeFrameHeader } from "../../../rpc/grpc/message-reader.ts";
import type { HttpReply } from "../../../rpc/http2/http-handler.ts";
import { Turns } from "../limits/turns.ts";
import { httpStatusOf, jsonHeaders, sendStatus, statusJson } from "./gateway-status.ts";
import { JsonStream, pieceBytes } from "./json-stream.ts";
import type { LocalCallListener } from "./local-call.ts";
import { jsonOfMessage } from "./message-to-json.ts";
import type { Route } from "./routes.ts";

type Headers = Readonly<Record<string, string>>;

const maxUnreadBytes = 256 * 1024 * 1024;
/** The reader of a unary reply takes something within this time, or is cut off. */
const stallMs = 60_000;
/** grpc-gateway shows the call's own headers. */
const okHeaders: Headers = { ...jsonHeaders, "grpc-metadata-content-type": "application/grpc" };

/** What the replies of one gateway share. While too much of the unary ones is unread, calls are refused. */
export class Replies {
  readonly turns = new Turns();
  readonly arePaced = true;
  unreadBytes = 0;

  get isFull(): boolean {
    return this.unreadBytes > maxUnreadBytes;
  }
}

export class JsonReply implements LocalCallListener {
  /** Told how many bytes have come since all was last written, and 0 when it is again. */
  onBuffered: (bytes: number) => void = () => {};
  readonly #route: Route;
  readonly #reply: HttpReply;
  readonly #common: Headers;
  readonly #all: Replies;
  /** A unary reply that is short enough to be sent in one piece. */
  #short = "{}";
  #stream: JsonStream | undefined;
  #pumping: Promise<void> | undefined;
  #countedBytes = 0;
  #isGone = false;

  /** `common` goes with every reply. */
  constructor(route: Route, reply: HttpReply, common: Headers, all: Replies) {
    this.#route = route;
    this.#reply = reply;
    this.#common = common;
    this.#all = all;
  }

  /** Resolves when all that has come is written. */
  get written(): Promise<void> | undefined {
    return this.#pumping;
  }

  onMessage(source: Buffer, start: number, end: number): void {
    if (!this.#route.streamsOut && end - start <= pieceBytes) {
      this.#short = jsonOfMessage(this.#route.response, source, start, end);
      return;
    }
    const header = Buffer.allocUnsafe(frameHeaderBytes);
    writeFrameHeader(header, false, end - start);
    this.onFrames(header, 0, frameHeaderBytes);
    this.onFrames(source, start, end);
  }

  onFrames(source: Uint8Array, start: number, end: number): void {
    if (this.#isGone) return;
    if (this.#stream === undefined) {
      const { response, streamsOut } = this.#route;
      this.#stream = new JsonStream(response, streamsOut ? ['{"result":', "}\n"] : ["", ""]);
      this.#reply.head(200, { ...this.#common, ...okHeaders });
    }
    this.#stream.add(source, start, end);
    this.#count(this.#countedBytes + end - start);
    this.#pumping ??= this.#pump(this.#stream);
  }

  onEnd(code: StatusCode, message: string, cause?: string): void {
    const [reply, common, isOk] = [this.#reply, this.#common, code === Status.OK];
    if (this.#route.streamsOut) {
      const line = isOk ? "" : `{"error":${statusJson(code, message)}}\n`;
      if (this.#stream !== undefined) void this.#endWith(line);
      else reply.send(httpStatusOf(code), isOk ? common : { ...common, ...jsonHeaders }, line);
    } else if (this.#stream !== undefined) {
      if (isOk) void this.#endWith("");
      else this.#cutOff();
    } else if (isOk) reply.send(200, { ...common, ...okHeaders }, this.#short);
    else sendStatus(reply, common, code, message, cause);
  }

  /** Nobody reads any more. */
  abandon(): void {
    this.#isGone = true;
  }

  async #pump(stream: JsonStream): Promise<void> {
    const stall = this.#route.streamsOut
      ? undefined
      : setTimeout(() => this.#cutOff(), stallMs).unref();
    // What the service writes in one go leaves in one piece.
    await undefined;
    try {
      while (!this.#isGone) {
        const isLong = stream.waitingBytes > pieceBytes;
        // After a turn without text, more bytes may have come.
        const text = (isLong && (await this.#all.turns.call(() => stream.next()))) || stream.next();
        if (text === "") break;
        await this.#reply.write(Buffer.from(text));
        stall?.refresh();
      }
    } catch {
      this.#cutOff();
    }
    clearTimeout(stall);
    this.#pumping = undefined;
    // Half a field does not count: the rest of it would never be sent.
    this.#count(0);
  }

  #count(bytes: number): void {
    if (!this.#route.streamsOut) this.#all.unreadBytes += bytes - this.#countedBytes;
    this.#countedBytes = bytes;
    this.onBuffered(bytes);
  }

  async #endWith(line: string): Promise<void> {
    await this.#pumping;
    if (this.#isGone) return;
    if (this.#stream?.isMidMessage) return this.#cutOff();
    if (line !== "") await this.#reply.write(Buffer.from(line));
    this.#reply.end();
  }

  /** A second reply to one request ends its connection, so that nobody takes half a list for the whole. */
  #cutOff(): void {
    this.abandon();
    this.#reply.send(500, {}, "");
  }
}
