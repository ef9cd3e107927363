// The handlers of a member's client listeners. They are the only way from a socket to the services,
// and let a request pass only if the gate allows it (see member-gate.ts). They exist before the
// services do, so that a member is alive while it opens its data.

import { setMaxListeners } from "node:events";
import { silentLogger } from "../../base/log/logger.ts";
import { Status } from "../../base/status.ts";
import type { DiskMonitor } from "../../io/disk/disk-monitor.ts";
import { plainRejection } from "../../io/net/http-header-limits.ts";
import type { HttpHandler, HttpReply } from "../../rpc/http2/http-handler.ts";
import { ignoringReceiver } from "../../rpc/http2/stream.ts";
import type { ServerHandler } from "../../rpc/http2/types.ts";
import type { NativeCall } from "../../rpc/native/native-call.ts";
import type { NativeSession, OpenSession } from "../../rpc/native/native-session.ts";
import { failWith } from "../api/failed-calls.ts";
import { Gateway } from "../api/gateway/gateway.ts";
import { sendStatus } from "../api/gateway/gateway-status.ts";
import { textReply } from "../api/http/endpoint.ts";
import { HealthEndpoints } from "../api/http/health-endpoints.ts";
import { openingHealth } from "../api/http/health-source.ts";
import { handlerOf, parseTarget } from "../api/http/serve-endpoint.ts";
import { kindOfClientPath, MemberGate } from "./member-gate.ts";
import type { MemberServices } from "./member-services.ts";

const startingText =
  "portal: the member is starting and has not caught up with its cluster; try again later, or use another member";
const startingStatus = [
  ...[":status", "200", "content-type", "application/grpc"],
  ...["grpc-status", String(Status.UNAVAILABLE), "grpc-message", startingText],
];

export class GatedServices {
  readonly gate = new MemberGate();
  /** Set this before the gate leaves the state `opening`. */
  services: MemberServices | undefined;
  readonly clientHttp: HttpHandler;
  readonly metricsHttp: HttpHandler;

  constructor(diskMonitor?: DiskMonitor) {
    const health = new HealthEndpoints(openingHealth(diskMonitor), silentLogger);
    const whileOpening = handlerOf(health.endpoints());
    this.clientHttp = this.#gatedHttp("client", whileOpening);
    this.metricsHttp = this.#gatedHttp("metrics", whileOpening);
  }

  /**
   * Only clients that do not wait for SETTINGS are refused here (see held-connections.ts). They get
   * a status instead of REFUSED_STREAM, because a reset cannot name the cause.
   */
  readonly onGrpcStream: ServerHandler["onStream"] = (stream, headers, endStream) => {
    if (this.services && this.gate.serves("call"))
      return this.services.grpc.onStream(stream, headers, endStream);
    stream.sendHeaders(startingStatus, true);
    return { ...ignoringReceiver, onData: (_source, start, end) => stream.consume(end - start) };
  };

  readonly openNative: OpenSession = (peer) => {
    const open = () => (this.services as MemberServices).openNative(peer);
    return this.gate.serves("other") ? open() : new EarlySession(this.gate, open);
  };

  #gatedHttp(port: "client" | "metrics", whileOpening: HttpHandler): HttpHandler {
    const current = () => this.services?.http[port] ?? whileOpening;
    const handle: HttpHandler = (request, reply) => {
      if (this.gate.serves("other")) return current()(request, reply);
      const { path } = parseTarget(request.path);
      const waiter = { bytes: request.body.length, signal: request.signal };
      return new Promise<boolean>((resolve) =>
        this.gate.admit(kindOfClientPath(path), waiter, resolve),
      ).then((isServed) => (isServed ? current()(request, reply) : refuse(path, reply)));
    };
    handle.refusal = (status, reason, headers) =>
      current().refusal?.(status, reason, headers) ?? plainRejection(status, reason);
    return handle;
  }
}

function refuse(path: string, reply: HttpReply): void {
  if (Gateway.owns(path)) return sendStatus(reply, {}, Status.UNAVAILABLE, startingText);
  const { status, headers, body } = textReply(503, startingText);
  reply.send(status, headers, body);
}

/** The session of a native connection that was opened while the member was starting. */
class EarlySession implements NativeSession {
  readonly #gate: MemberGate;
  readonly #open: () => NativeSession;
  readonly #closed = new AbortController();
  #session: NativeSession | undefined;

  constructor(gate: MemberGate, open: () => NativeSession) {
    this.#gate = gate;
    this.#open = open;
    // Each waiting call listens to the signal, and the gate limits their number.
    setMaxListeners(0, this.#closed.signal);
  }

  get readsLocally(): boolean {
    return this.#session?.readsLocally ?? false;
  }

  set(call: NativeCall): void {
    this.#admit("set", call);
  }

  get(call: NativeCall): void {
    this.#admit("get", call);
  }

  request(call: NativeCall): void {
    this.#admit("request", call);
  }

  causeOf(message: string): string | undefined {
    return this.#session?.causeOf?.(message);
  }

  onAnswered(call: NativeCall): void {
    this.#session?.onAnswered(call);
  }

  onDrained(): void {
    this.#session?.onDrained();
  }

  close(): void {
    this.#closed.abort();
    this.#session?.close();
  }

  #admit(method: "set" | "get" | "request", call: NativeCall): void {
    if (this.#session) return this.#session[method](call);
    const waiter = { bytes: call.source.length, signal: this.#closed.signal };
    this.#gate.admit("other", waiter, (isServed) => {
      if (!isServed) return call.fail(Status.UNAVAILABLE, startingText);
      this.#session ??= this.#open();
      try {
        this.#session[method](call);
      } catch (error) {
        failWith(call, error);
      }
    });
  }
}
