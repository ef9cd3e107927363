// Limits the size of HTTP/1.1 request headers. One request may have headers as large as etcd
// accepts. Node would buffer that much for every connection, so large headers also count against a
// budget that the whole server shares.

import type http from "node:http";
import type { Duplex } from "node:stream";
import { ByteBudget } from "../../base/limits/byte-budget.ts";

/** Go's HTTP server accepts 4096 bytes more than its documented limit of 1 MiB. */
export const maxHeaderBytes = (1 << 20) + 4096;
/**
 * Headers up to this size do not count against the budget. It is the size of one socket read, which
 * may include the start of the body.
 */
const uncountedHeaderBytes = 64 << 10;
const maxTotalHeaderBytes = 64 << 20;
/**
 * How long a connection stays open after a rejection. Most clients read the response only after
 * they have sent everything, and would see a broken pipe if it closed sooner.
 */
export const rejectionLingerMs = 10_000;

const statusTexts = {
  400: "Bad Request",
  408: "Request Timeout",
  431: "Request Header Fields Too Large",
  503: "Service Unavailable",
} as const;

type RejectionStatus = keyof typeof statusTexts;

type FormatRejection = (
  status: RejectionStatus,
  reason: string,
) => { readonly headers: Readonly<Record<string, string>>; readonly body: string };

/**
 * Enforces the header budget on a node:http or node:https server that was created with
 * `maxHeaderSize: maxHeaderBytes`. Also sends the error response for input that never becomes a
 * request. Returns a function to call with each connection that switches to another protocol.
 */
export function limitHeaders(server: http.Server, format: FormatRejection = plainRejection) {
  const budget = new ByteBudget(maxTotalHeaderBytes);
  const meters = new WeakMap<Duplex, HeaderMeter>();
  const event = "setSecureContext" in server ? "secureConnection" : "connection";
  server.on(event, (socket: Duplex) => meters.set(socket, new HeaderMeter(socket, budget, format)));
  server.on("clientError", (error, socket) => {
    const own = meters.get(socket);
    // Failed TLS handshakes also raise this event, and they have no meter.
    if (own === undefined) socket.destroy(error);
    else own.reject(...classify(error));
  });
  server.prependListener("request", ({ socket }, response) =>
    meters.get(socket)?.onRequest(response),
  );
  return (socket: Duplex) => meters.get(socket)?.onUpgrade();
}

export function plainRejection(_status: number, reason: string): ReturnType<FormatRejection> {
  return { headers: { "content-type": "text/plain" }, body: `${reason}\n` };
}

/**
 * Charges one connection's large headers to the shared budget, from their first byte until the
 * response is complete.
 */
class HeaderMeter {
  readonly #socket: Duplex;
  readonly #budget: ByteBudget;
  readonly #format: FormatRejection;
  readonly #count = (chunk: Buffer) => this.#onData(chunk.length);
  #last: http.ServerResponse | undefined;
  #receivedBytes = 0;
  #acquiredBytes = 0;

  constructor(socket: Duplex, budget: ByteBudget, format: FormatRejection) {
    this.#socket = socket;
    this.#budget = budget;
    this.#format = format;
    socket.prependListener("data", this.#count);
    socket.once("close", () => this.#release());
  }

  onRequest(response: http.ServerResponse): void {
    this.#last = response;
    this.#receivedBytes = 0;
    if (this.#acquiredBytes > 0)
      response.once("close", () => this.#last === response && this.#release());
  }

  onUpgrade(): void {
    this.#socket.off("data", this.#count);
  }

  /** Sends an error response for input that never became a request, and closes the connection. */
  reject(status: RejectionStatus, reason: string): void {
    const socket = this.#socket;
    // The parser raises its error again for each further chunk, and discards that chunk.
    if (socket.writableEnded) return;
    const isAnswering = this.#last?.headersSent && !this.#last.writableEnded;
    if (!socket.writable || isAnswering) return void socket.destroy();
    const { headers, body } = this.#format(status, reason);
    const all = { ...headers, connection: "close", "content-length": Buffer.byteLength(body) };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.end(`HTTP/1.1 ${status} ${statusTexts[status]}\r\n${lines.join("")}\r\n${body}`);
    const timer = setTimeout(() => socket.destroy(), rejectionLingerMs).unref();
    socket.once("close", () => clearTimeout(timer));
    if (status === 431) return;
    // TLS queues the response behind an unfinished write, so an immediate destroy could drop it.
    socket.pause().once("finish", () => socket.destroy());
  }

  #onData(bytes: number): void {
    if (this.#last?.req.complete === false || this.#socket.writableEnded) return;
    this.#receivedBytes += bytes;
    if (this.#receivedBytes <= uncountedHeaderBytes) return;
    if (this.#budget.tryAcquire(bytes)) this.#acquiredBytes += bytes;
    else this.reject(503, "too many bytes of headers are in flight; try again");
  }

  #release(): void {
    this.#budget.release(this.#acquiredBytes);
    this.#acquiredBytes = 0;
  }
}

function classify({
  code,
  message,
}: NodeJS.ErrnoException): [status: RejectionStatus, reason: string] {
  if (code === "HPE_HEADER_OVERFLOW") return [431, "the headers are larger than 1 MiB"];
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") return [408, "the request did not arrive in time"];
  return [400, message];
}
