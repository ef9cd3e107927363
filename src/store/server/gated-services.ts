// The handlers of a member's client listeners. They are the only way from a socket to the services,
// and let a request pass only if the gate allows it (see member-gate.ts). They exist before the
// services do, so that a member is alive while it opens or repairs its data.

import { setMaxListeners } from "node:events";
import { anySignal } from "../../base/async/abort.ts";
import { Status } from "../../base/status.ts";
import type { DiskMonitor } from "../../io/disk/disk-monitor.ts";
import { plainRejection } from "../../io/net/http-header-limits.ts";
import type { HttpHandler, HttpReply, HttpRequest } from "../../rpc/http2/http-handler.ts";
import { ignoringReceiver } from "../../rpc/http2/stream.ts";
import {
  ErrorCode,
  type HeaderList,
  type Http2Stream,
  type ServerHandler,
  type StreamReceiver,
} from "../../rpc/http2/types.ts";
import type { NativeCall } from "../../rpc/native/native-call.ts";
import type { NativeSession, OpenSession } from "../../rpc/native/native-session.ts";
import { isRepeated } from "../../wire/repeated-calls.ts";
import { encodePosition } from "../../wire/write-numbers.ts";
import { failWith } from "../api/failed-calls.ts";
import { Gateway } from "../api/gateway/gateway.ts";
import { sendStatus } from "../api/gateway/gateway-status.ts";
import { textReply } from "../api/http/endpoint.ts";
import type { HttpRouter } from "../api/http/http-router.ts";
import { parseTarget } from "../api/http/serve-endpoint.ts";
import { requestTimeoutOf, type ServerConfig } from "../config/server-config.ts";
import { EarlyStream, maxEarlyBytes } from "./early-stream.ts";
import { kindOfClientPath, MemberGate } from "./member-gate.ts";
import { httpWithoutReplica } from "./member-http.ts";
import type { MemberServices } from "./member-services.ts";

const startingText =
  "portal: the member is starting and has not caught up with its cluster; try again later, or use another member";
const repairingText =
  "portal: the member is repairing damaged data; use another member, and see `portal cluster health`";
const waitingText =
  "portal: the member is waiting for other members after a power cut or a move of its data; use another member, and see `portal cluster health`";
const unavailableStatus = [
  ...[":status", "200", "content-type", "application/grpc"],
  ...["grpc-status", String(Status.UNAVAILABLE)],
];

export class GatedServices {
  readonly gate = new MemberGate();
  /** The services of the current replica. They are unset in the states `opening` and `repairing`. */
  services: MemberServices | undefined;
  readonly clientHttp: HttpHandler;
  readonly metricsHttp: HttpHandler;
  readonly #config: ServerConfig;

  constructor(config: ServerConfig, diskMonitor?: DiskMonitor) {
    this.#config = config;
    let fallback: HttpRouter | undefined;
    const router = () => {
      if (this.services) return this.services.http;
      fallback ??= httpWithoutReplica(config, this.gate, diskMonitor);
      return fallback;
    };
    this.clientHttp = this.#gatedHttp(() => router().client);
    this.metricsHttp = this.#gatedHttp(() => router().metrics);
  }

  /** Returns the position at which a new connection's numbered writes begin. */
  readonly announce = (): Buffer => this.services?.sequences.position ?? encodePosition(0, 0);

  /** Only clients that do not wait for SETTINGS reach a starting member (see held-connections.ts). */
  readonly onGrpcStream: ServerHandler["onStream"] = (stream, headers, endStream) => {
    if (this.services && this.gate.serves("call"))
      return this.services.grpc.onStream(stream, headers, endStream);
    if (this.gate.damage !== undefined || isRepeated({ headers }))
      return refuseStream(stream, this.gate);
    return this.#holdStream(stream, headers, endStream);
  };

  readonly openNative: OpenSession = (peer) => {
    const open = () => (this.services as MemberServices).openNative(peer);
    return this.gate.serves("other") ? open() : new EarlySession(this.gate, open);
  };

  #gatedHttp(current: () => HttpHandler): HttpHandler {
    const handle: HttpHandler = (request, reply) => {
      if (this.gate.serves("other")) return current()(request, reply);
      const { path } = parseTarget(request.path);
      const kind = kindOfClientPath(path);
      // An earlier waiting request may find damage, so the gate is asked again.
      return this.#waitAtGate(path, request).then(() =>
        this.gate.serves(kind) ? current()(request, reply) : refuse(path, reply, this.gate),
      );
    };
    handle.refusal = (status, reason, headers) =>
      current().refusal?.(status, reason, headers) ?? plainRejection(status, reason);
    return Object.assign(handle, { takesWebSockets: true });
  }

  #holdStream(stream: Http2Stream, headers: HeaderList, endStream: boolean): StreamReceiver {
    const early = new EarlyStream(stream);
    void this.#waitForStart(maxEarlyBytes, early.signal).then(() => {
      const isServed = this.gate.serves("call") && !early.signal.aborted;
      early.handOver(
        isServed ? this.onGrpcStream(stream, headers, endStream) : refuseStream(stream, this.gate),
      );
    });
    return early;
  }

  async #waitAtGate(path: string, { body, signal }: HttpRequest): Promise<void> {
    const bytes = body.length;
    if (Gateway.owns(path)) await this.#waitForStart(bytes, signal);
    await new Promise((resolve) =>
      this.gate.admit(kindOfClientPath(path), { bytes, signal }, resolve),
    );
  }

  /** Waits for at most the request timeout. */
  async #waitForStart(bytes: number, cancelled: AbortSignal): Promise<void> {
    const { signal, dispose } = anySignal([
      cancelled,
      AbortSignal.timeout(requestTimeoutOf(this.#config)),
    ]);
    await new Promise((resolve) => this.gate.admit("patient", { bytes, signal }, resolve));
    dispose();
  }
}

/** Sends a status instead of REFUSED_STREAM, because a reset cannot name the cause. */
function refuseStream(stream: Http2Stream, gate: MemberGate): StreamReceiver {
  stream.sendHeaders([...unavailableStatus, "grpc-message", refusalText(gate)], true);
  if (gate.damage !== undefined) stream.session.goAway(ErrorCode.NO_ERROR);
  return { ...ignoringReceiver, onData: (_source, start, end) => stream.consume(end - start) };
}

export function refusalText({ damage, repairStatus }: MemberGate): string {
  if (damage === undefined) return startingText;
  return repairStatus.damages.every(({ cause }) => cause) ? waitingText : repairingText;
}

function refuse(path: string, reply: HttpReply, gate: MemberGate): void {
  if (Gateway.owns(path)) return sendStatus(reply, {}, Status.UNAVAILABLE, refusalText(gate));
  const { status, headers, body } = textReply(503, refusalText(gate));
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
      if (!isServed) return call.fail(Status.UNAVAILABLE, refusalText(this.#gate));
      this.#session ??= this.#open();
      try {
        this.#session[method](call);
      } catch (error) {
        failWith(call, error);
      }
    });
  }
}
