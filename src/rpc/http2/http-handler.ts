// Serves plain HTTP requests, such as health checks and metrics, alongside gRPC. The same handler
// serves HTTP/1.1 and HTTP/2. It is called once the request body is complete, and body sizes are
// limited.

import type { IncomingMessage } from "node:http";
import type { PeerCertificate } from "node:tls";
import { isCausedByAbort } from "../../base/async/abort.ts";
import { inOwnContext } from "../../base/async/call-context.ts";
import { callAbortController } from "../../base/async/call-signal.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import type { Logger } from "../../base/log/logger.ts";
import { RateLimitedLogger } from "../../base/log/rate-limited-logger.ts";
import { plainRejection } from "../../io/net/http-header-limits.ts";
import type { Clock } from "../../io/time/clock.ts";
import { joinedValue } from "./header-rules.ts";
import { type BodyRefusal, RequestBody } from "./request-body.ts";
import { ErrorCode, type HeaderList, type Http2Stream, type StreamReceiver } from "./types.ts";

/** Default maximum size of a request body. */
const defaultMaxBodyBytes = 4 << 20;
/**
 * Memory limit for all request bodies of a listener. It is raised if the limit for a single body is
 * large.
 */
const maxAllBodiesBytes = 64 << 20;
/** Number of buffered response bytes above which `write` waits. */
const maxBufferedBytes = 1 << 20;
const maxLoggedPathLength = 200;

/** A plain HTTP/1.1 or HTTP/2 request whose body has arrived completely. */
export interface HttpRequest {
  /** The HTTP method, such as "GET". */
  readonly method: string;
  /** The request path, including the query string. */
  readonly path: string;
  /** The headers, with lowercase names. HTTP/2's `:authority` is also available as `host`. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** The whole body, of at most `httpBodyBytesMax` bytes. */
  readonly body: Buffer;
  /** True if the request arrived over TLS. */
  readonly secure: boolean;
  /** The client's address and port. */
  readonly remoteAddress: string;
  /** Returns the client's certificate, or undefined if it presented none. */
  peerCertificate(): PeerCertificate | undefined;
  /** Aborts when the client cancels the request or disconnects. */
  readonly signal: AbortSignal;
  /**
   * Set if the request asks for a WebSocket. The handler either takes over the socket, or responds
   * as usual, which closes the connection.
   *
   * @internal
   */
  readonly upgrade?: HttpUpgrade | undefined;
}

/** @internal */
export interface HttpUpgrade {
  readonly incoming: IncomingMessage;
  /** The listener's limits for request bodies, which also apply to messages. */
  readonly limits: Pick<HttpDispatcher, "maxBodyBytes" | "bodies">;
}

/** Sends the response to an `HttpRequest`, either at once or as a stream. */
export interface HttpReply {
  /** Sends a complete response. For a HEAD request, only the headers are sent. */
  send(status: number, headers: Readonly<Record<string, string>>, body: string | Uint8Array): void;
  /**
   * Starts a streamed response. Follow it with calls to `write`, and then `end`. `write` resolves
   * when more data may be written.
   */
  head(status: number, headers: Readonly<Record<string, string>>): void;
  /** Sends a part of the body after `head`. Resolves when more may be written. */
  write(chunk: Uint8Array): Promise<void>;
  /** Completes a streamed response. */
  end(): void;
  /** @internal Closes the connection without a response. Only HTTP/1 supports this. */
  hangUp?(): void;
  /**
   * Called if the request's signal aborts after this property is set. It is cheaper than listening
   * to the signal.
   */
  onGone?: (() => void) | undefined;
}

/**
 * Handles a plain HTTP request, and must respond exactly once. If it throws or rejects, the client
 * gets status 500 and the error is logged, by default as a process warning.
 */
export interface HttpHandler {
  (request: HttpRequest, reply: HttpReply): void | Promise<void>;
  /**
   * Formats the error responses that the listener generates itself. `headers` holds the request
   * headers if they were read. The default format is plain text.
   */
  refusal?(status: number, reason: string, headers: HttpRequest["headers"]): HttpRefusal;
  /**
   * Lets the handler take over the connection of a request for a WebSocket.
   *
   * @internal
   */
  takesWebSockets?: boolean;
}

/** The content of an error response that the listener generates itself. */
export interface HttpRefusal {
  /** The response headers, such as the content type. */
  readonly headers: Readonly<Record<string, string>>;
  /** The text that explains the error to the client. */
  readonly body: string;
}

interface HttpDispatcherOptions {
  readonly handler: HttpHandler;
  readonly maxBodyBytes: number | undefined;
}

/**
 * Dispatches the plain HTTP requests of one listener to its handler, and holds their shared body
 * limits.
 */
export class HttpDispatcher {
  readonly handler: HttpHandler;
  readonly maxBodyBytes: number;
  readonly bodies: ByteBudget;
  readonly #log: Logger;
  readonly #failures: RateLimitedLogger;

  constructor(
    { handler, maxBodyBytes = defaultMaxBodyBytes }: HttpDispatcherOptions,
    { clock, log }: { readonly clock: Clock; readonly log: Logger },
  ) {
    this.#log = log;
    this.#failures = new RateLimitedLogger({ periodMs: 1_000 }, clock);
    this.handler = handler;
    this.maxBodyBytes = maxBodyBytes;
    this.bodies = new ByteBudget(Math.max(maxAllBodiesBytes, 8 * maxBodyBytes));
  }

  newBody(): RequestBody {
    return new RequestBody(this.maxBodyBytes, this.bodies);
  }

  /** Runs the handler in a new async context, and releases the body when the handler finishes. */
  dispatch(request: HttpRequest, reply: HttpReply, body: RequestBody): void {
    const run = async () => {
      try {
        await this.handler(request, reply);
      } catch (error) {
        if (!isCausedByAbort(error, request.signal)) this.#logFailure(error, request.path);
        const refusal = this.refusal(500, "internal error", request.headers);
        reply.send(500, refusal.headers, refusal.body);
      }
      body.release();
    };
    void inOwnContext(run, undefined);
  }

  bodyRefusal(status: BodyRefusal, headers: HttpRequest["headers"]): HttpRefusal {
    const reason =
      status === 413
        ? `request is too large: the body is larger than max (${this.maxBodyBytes} bytes)`
        : "too many request bytes are in flight";
    return this.refusal(status, reason, headers);
  }

  refusal(status: number, reason: string, headers: HttpRequest["headers"]): HttpRefusal {
    try {
      return this.handler.refusal?.(status, reason, headers) ?? plainRejection(status, reason);
    } catch (error) {
      this.#logFailure(error, undefined);
      return plainRejection(status, reason);
    }
  }

  /** Logs at most one line per second, so that a client cannot fill the disk by provoking errors. */
  #logFailure(error: unknown, target: string | undefined): void {
    this.#failures.log((suppressed) =>
      this.#log.error("an HTTP handler failed", {
        // The query string may contain secrets.
        path: target?.slice(0, maxLoggedPathLength).split("?", 1)[0],
        error,
        stack: error instanceof Error ? error.stack : undefined,
        ...(suppressed > 0 && { suppressed }),
      }),
    );
  }
}

/** One plain HTTP request over HTTP/2. It receives the request and sends the response. */
class Http2Exchange implements StreamReceiver, HttpReply {
  onGone: (() => void) | undefined = undefined;
  readonly #stream: Http2Stream;
  readonly #headers: HeaderList;
  readonly #dispatcher: HttpDispatcher;
  readonly #abort = callAbortController();
  readonly #body: RequestBody;
  #isRefused = false;
  #headOnly = false;
  #headSent = false;
  readonly #writable = new Wakeup();

  constructor(stream: Http2Stream, headers: HeaderList, dispatcher: HttpDispatcher) {
    this.#stream = stream;
    this.#headers = headers;
    this.#dispatcher = dispatcher;
    this.#body = dispatcher.newBody();
  }

  onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (this.#isRefused) return;
    const refusal = end > start ? this.#body.add(source, start, end) : undefined;
    if (refusal !== undefined) {
      this.#isRefused = true;
      const { headers, body } = this.#dispatcher.bodyRefusal(refusal, this.#headerFields());
      if (!this.#headSent) this.send(refusal, headers, body);
      return;
    }
    this.#stream.consume(end - start);
    if (endStream) this.begin();
  }

  onTrailers(): void {
    if (!this.#isRefused) this.begin();
  }

  onReset(_errorCode: number, reason: string): void {
    this.#body.release();
    this.#abort.abort(new Error(reason));
    this.onGone?.();
    this.#writable.wake();
  }

  onWritable(): void {
    this.#writable.wake();
  }

  refuse(status: number, reason: string): void {
    const fields = this.#headerFields();
    const { headers, body } = this.#dispatcher.refusal(status, reason, fields);
    this.#headOnly = fields[":method"] === "HEAD";
    this.send(status, headers, body);
  }

  #headerFields(): Record<string, string> {
    const list = this.#headers;
    const headers: Record<string, string> = {};
    for (let i = 0; i < list.length; i += 2) {
      const name = list[i] as string;
      const value = list[i + 1] as string;
      headers[name] = joinedValue(name, headers[name], value);
    }
    headers.host ??= headers[":authority"] ?? "";
    return headers;
  }

  begin(): void {
    const headers = this.#headerFields();
    const method = headers[":method"] ?? "";
    this.#headOnly = method === "HEAD";
    const session = this.#stream.session;
    const request: HttpRequest = {
      method,
      path: headers[":path"] ?? "",
      headers,
      body: this.#body.bytes,
      secure: session.secure,
      remoteAddress: session.remoteAddress,
      peerCertificate: () => session.peerCertificate(),
      signal: this.#abort.signal,
    };
    this.#dispatcher.dispatch(request, this, this.#body);
  }

  send(status: number, headers: Readonly<Record<string, string>>, body: string | Uint8Array): void {
    if (this.#headSent) {
      this.#stream.reset(ErrorCode.INTERNAL_ERROR);
      return this.onReset(ErrorCode.INTERNAL_ERROR, "the response was aborted");
    }
    this.#headSent = true;
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    const list = headerList(status, headers);
    list.push("content-length", String(bytes.length));
    const empty = this.#headOnly || bytes.length === 0;
    this.#stream.sendHeaders(list, empty);
    if (!empty) this.#stream.sendData(bytes, 0, bytes.length, true);
  }

  head(status: number, headers: Readonly<Record<string, string>>): void {
    this.#headSent = true;
    this.#stream.sendHeaders(headerList(status, headers), this.#headOnly);
  }

  async write(chunk: Uint8Array): Promise<void> {
    this.#stream.sendData(chunk, 0, chunk.length, false);
    if (this.#stream.bufferedBytes <= maxBufferedBytes || this.#stream.writeEnded) return;
    await this.#writable.wait();
  }

  end(): void {
    this.#stream.sendData(Buffer.alloc(0), 0, 0, true);
  }
}

function headerList(status: number, headers: Readonly<Record<string, string>>): string[] {
  const list = [":status", String(status)];
  for (const [name, value] of Object.entries(headers)) list.push(name.toLowerCase(), value);
  return list;
}

/** Serves a request that is not gRPC, and returns the receiver for its body. */
export function serveHttp2(
  stream: Http2Stream,
  headers: HeaderList,
  endStream: boolean,
  dispatcher: HttpDispatcher,
): StreamReceiver {
  const exchange = new Http2Exchange(stream, headers, dispatcher);
  if (endStream) exchange.begin();
  return exchange;
}

/** Sends an error response to a request that is not gRPC, without reading its body. */
export function refuseHttp2(
  stream: Http2Stream,
  headers: HeaderList,
  status: number,
  reason: string,
  dispatcher: HttpDispatcher,
): void {
  new Http2Exchange(stream, headers, dispatcher).refuse(status, reason);
}
