// Makes unary JSON calls to go-micro's default server, and refuses all other calls before sending.
//
// Each call has its own HTTP/1.1 connection. Over HTTP/2, go-micro takes each chunk of a body for a
// message, and abandons the call when the request ends.

import type { ClientRequest } from "node:http";
import { errorText } from "../../../base/error-text.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { httpExchange } from "../../../io/net/http-exchange.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import { endpointOf, tlsFor } from "../calls/address.ts";
import { notExecutedError, tooLongError } from "../calls/call-error.ts";
import { checkHead, defaultConnectTimeoutMs, defaultMaxMessageBytes } from "../calls/call-head.ts";
import { type CallTimers, UnaryCall } from "../calls/outgoing-call.ts";
import type { CallHead, CallOptions, Connection, DialOptions, Reply } from "../transport.ts";
import { outcomeOf, requestHeaders } from "./go-micro-messages.ts";

/** Maximum number of calls in flight. Further ones fail as not executed. */
const maxCalls = 1_000;

export class GoMicroConnection implements Connection {
  readonly #address: string;
  readonly #options: DialOptions;
  readonly #time: CallTimers;
  readonly #calls = new Set<UnaryCall>();

  constructor(address: string, options: DialOptions, clock: Clock) {
    this.#address = address;
    this.#options = options;
    this.#time = { clock, deadlines: new DeadlineWheel(clock) };
  }

  call(head: CallHead, body: Uint8Array, { signal }: CallOptions = {}): Promise<Reply> {
    return new Promise((resolve, reject) => {
      checkHead(head);
      if (head.contentType !== "application/json") throw unsupported(head, head.contentType);
      if (this.#calls.size >= maxCalls)
        throw notExecutedError(`${maxCalls} calls to ${this.#address} are already in flight`);
      const call = new UnaryCall(head, body, this.#time, resolve, reject);
      this.#calls.add(call);
      call.onEnded = () => this.#calls.delete(call);
      call.watch(signal);
      void this.#send(call);
    });
  }

  open(head: CallHead): never {
    throw unsupported(head, "a stream");
  }

  /** Cancels the calls in flight. The pool that owns this connection allows no grace period. */
  async close(): Promise<void> {
    const closing = new StatusError(Status.CANCELLED, "the connection was closed");
    for (const call of this.#calls) call.abort(closing);
  }

  /** Ends the call with its reply or its failure, and never rejects. */
  async #send(call: UnaryCall): Promise<void> {
    const {
      tls,
      connectTimeoutMs = defaultConnectTimeoutMs,
      messageBytesMax: maxReplyBytes = defaultMaxMessageBytes,
    } = this.#options;
    let request: ClientRequest | undefined;
    let isConnected = false;
    const timer = this.#time.clock.setTimer(connectTimeoutMs, () => {
      if (!isConnected) call.abort(this.#unreachable(`no answer within ${connectTimeoutMs} ms`));
    });
    try {
      const { host, port, path, secure = tls !== undefined } = endpointOf(this.#address);
      const http = await (secure ? import("node:https") : import("node:http"));
      if (call.hasEnded) return;
      const headers = requestHeaders(call.head);
      const target = { host, port, socketPath: path, ...tlsFor(this.#address, tls) };
      request = http.request({ ...target, method: "POST", headers, agent: false });
      request.once("socket", (socket) =>
        socket.once(secure ? "secureConnect" : "connect", () => (isConnected = true)),
      );
      call.onAborted = (error) => request?.destroy(error);
      const tooLargeText = tooLongError(maxReplyBytes).message;
      const reply = await httpExchange(request, { body: call.body, maxReplyBytes, tooLargeText });
      const outcome = outcomeOf(reply);
      if (outcome instanceof StatusError) call.fail(outcome);
      else call.reply(outcome);
    } catch (cause) {
      const text = `go-micro at ${this.#address} did not complete the call: ${errorText(cause)}`;
      const code = cause instanceof RangeError ? Status.RESOURCE_EXHAUSTED : Status.UNAVAILABLE;
      call.fail(isConnected ? new StatusError(code, text, { cause }) : this.#unreachable(cause));
    } finally {
      timer.cancel();
      request?.destroy();
    }
  }

  #unreachable(cause: unknown): StatusError {
    return notExecutedError(`Cannot connect to ${this.#address}: ${errorText(cause)}`, cause);
  }
}

function unsupported({ service, endpoint }: CallHead, what: string): StatusError {
  const text = `Cannot call ${service}/${endpoint} with ${what}: Portal makes only unary JSON calls to go-micro services. Use a unary endpoint with JSON, or go-micro's own client`;
  return new StatusError(Status.UNIMPLEMENTED, text, { notExecuted: true });
}
