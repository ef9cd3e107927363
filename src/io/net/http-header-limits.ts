// Request headers of HTTP/1.1 may be as long as etcd takes them. Node keeps whatever it allows for every connection,
// so the long ones of a server share a budget.

import type http from "node:http";
import type { Duplex } from "node:stream";
import { ByteBudget } from "../../base/limits/byte-budget.ts";

/** Go adds a page to what it promises. */
export const maxHeaderBytes = (1 << 20) + 4096;
/** One read of a socket, which may bring the start of the body as well. */
const uncountedHeaderBytes = 64 << 10;
const maxTotalHeaderBytes = 64 << 20;
/** Most clients read a refusal only when they have sent everything; closed sooner, they see a broken pipe. */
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

/** For a server of node:http or node:https with `maxHeaderSize: maxHeadBytes`. Answers whatever never becomes a request. */
export function limitHeaders(server: http.Server, format: FormatRejection = plainRejection): void {
  const budget = new ByteBudget(maxTotalHeaderBytes);
  const meters = new WeakMap<Duplex, HeaderMeter>();
  const event = "setSecureContext" in server ? "secureConnection" : "connection";
  server.on(event, (socket: Duplex) => meters.set(socket, new HeaderMeter(socket, budget, format)));
  server.on("clientError", (error, socket) => {
    const own = meters.get(socket);
    // Handshakes that fail come here as well.
    if (own === undefined) socket.destroy(error);
    else own.reject(...classify(error));
  });
  server.prependListener("request", ({ socket }, response) =>
    meters.get(socket)?.onRequest(response),
  );
}

export function plainRejection(_status: number, reason: string): ReturnType<FormatRejection> {
  return { headers: { "content-type": "text/plain" }, body: `${reason}\n` };
}

/** Counts the long headers of one connection among those of all, from their first byte until they are answered. */
class HeaderMeter {
  readonly #socket: Duplex;
  readonly #budget: ByteBudget;
  readonly #format: FormatRejection;
  #last: http.ServerResponse | undefined;
  #receivedBytes = 0;
  #acquiredBytes = 0;

  constructor(socket: Duplex, budget: ByteBudget, format: FormatRejection) {
    this.#socket = socket;
    this.#budget = budget;
    this.#format = format;
    socket.prependListener("data", (chunk: Buffer) => this.#onData(chunk.length));
    socket.once("close", () => this.#release());
  }

  onRequest(response: http.ServerResponse): void {
    this.#last = response;
    this.#receivedBytes = 0;
    if (this.#acquiredBytes > 0)
      response.once("close", () => this.#last === response && this.#release());
  }

  /** Of what never became a request. */
  reject(status: RejectionStatus, reason: string): void {
    const socket = this.#socket;
    // The parser repeats its error for all that follows, and keeps none of it.
    if (socket.writableEnded) return;
    const isAnswering = this.#last?.headersSent && !this.#last.writableEnded;
    if (!socket.writable || isAnswering) return void socket.destroy();
    const { headers, body } = this.#format(status, reason);
    const all = { ...headers, connection: "close", "content-length": Buffer.byteLength(body) };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.end(`HTTP/1.1 ${status} ${statusTexts[status]}\r\n${lines.join("")}\r\n${body}`);
    if (status === 431) setTimeout(() => socket.destroy(), rejectionLingerMs).unref();
    else socket.destroy();
  }

  #onData(bytes: number): void {
    if (this.#last?.req.complete === false || this.#socket.writableEnded) return;
    this.#receivedBytes += bytes;
    if (this.#receivedBytes <= uncountedHeaderBytes) return;
    if (this.#budget.tryAcquire(bytes)) this.#acquiredBytes += bytes;
    else this.reject(503, "too many bytes of headers are under way; try again");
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
