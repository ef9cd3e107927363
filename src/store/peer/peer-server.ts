// Serves the rafthttp endpoints under /raft: streams, posted messages, snapshots and probes. It
// validates the sender's headers before it reads a body, and rejects invalid requests with the same
// status and text as etcd.

import type { IncomingMessage, ServerResponse } from "node:http";
import { repeat } from "../../base/async/repeat.ts";
import { gracePeriod } from "../../base/log/grace-period.ts";
import type { Clock } from "../../io/time/clock.ts";
import { serveDatabase } from "./database-transfer.ts";
import { IdleTimer } from "./idle-timer.ts";
import { MessageReader } from "./message-codec.ts";
import type { PeerContext, PeerLimits } from "./peer-context.ts";
import { formatId, header, incompatibility, parseId, paths } from "./peer-protocol.ts";
import type { PeerTransport } from "./peer-transport.ts";
import { probeReply } from "./prober.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";
import type { StreamKind } from "./stream/stream-encoder.ts";

const streamPath = /^\/raft\/stream\/(message|msgapp)\/([^/]+)$/;
/** Maximum size of a request's file list, enough for a database of several terabytes. */
const maxHeldListBytes = 16 << 20;

export class PeerServer {
  readonly #transport: PeerTransport;
  readonly #context: PeerContext;
  readonly #reader = new MessageReader();
  readonly #snapshots: SnapshotReceiver;
  /** A new peer may connect before this member has applied its addition. */
  readonly #unknownPeerLevel: ReturnType<typeof gracePeriod>;

  constructor(transport: PeerTransport) {
    this.#transport = transport;
    this.#context = transport.context;
    this.#snapshots = new SnapshotReceiver(transport.context);
    this.#unknownPeerLevel = gracePeriod(transport.context.limits.probeIntervalMs);
  }

  /**
   * Handles a request under /raft. For any other path, it returns false without touching the
   * request.
   */
  handle(request: IncomingMessage, response: ServerResponse): boolean {
    const path = (request.url ?? "").split("?", 1)[0] ?? "";
    if (path !== paths.raft && !path.startsWith(`${paths.raft}/`)) return false;
    request.on("error", () => undefined);
    response.on("error", () => undefined);
    if (request.method === "POST") response.once("finish", () => this.#linger(request));
    if (!this.#transport.isStarted) replyError(response, 503, "the member is starting or stopping");
    else if (path === paths.probing) this.#onProbe(response);
    else if (path === paths.raft) void this.#onMessage(request, response);
    else if (path === paths.snapshot || path === paths.archive || path === paths.invitation)
      void this.#onSnapshot(request, response, path === paths.invitation);
    else if (path === paths.database || path === paths.history)
      void this.#onDatabase(request, response);
    else if (path.startsWith(paths.streamPrefix)) this.#onStream(request, response, path);
    else replyError(response, 404, "404 page not found");
    return true;
  }

  #onProbe(response: ServerResponse): void {
    const body = probeReply(this.#context.clock.wallNow());
    response.writeHead(200, { "Content-Type": "text/plain; charset=utf-8" }).end(body);
  }

  #onStream(request: IncomingMessage, response: ServerResponse, path: string): void {
    if (!isMethod(request, response, "GET")) return;
    const { identity, handler } = this.#context;
    response.setHeader("X-Server-Version", identity.serverVersion);
    if (!this.#isCompatible(request, response)) return;
    const match = streamPath.exec(path);
    if (match === null) return replyError(response, 404, "invalid path");
    const kind = match[1] as StreamKind;
    const from = parseId(match[2]);
    if (from === undefined) return replyError(response, 404, "invalid from");
    if (handler.isRemoved(from)) {
      this.#logRejection("rejected stream from remote peer because it was removed", from);
      return replyError(response, 410, "removed member");
    }
    if (!this.#transport.hasPeer(from)) {
      this.#learnRemote(from, request);
      const level = this.#unknownPeerLevel(this.#context.clock.now());
      this.#logRejection("failed to find remote peer in cluster", from, level);
      return replyError(response, 404, "error sender not found");
    }
    if (header(request.headers, "x-raft-to") !== formatId(identity.memberId)) {
      this.#logRejection("ignored streaming request; ID mismatch", from);
      return replyError(response, 412, "to field mismatch");
    }
    // StreamEncoder produces chunked transfer encoding, which requires HTTP/1.1.
    if (request.httpVersion !== "1.1") return replyError(response, 505, "HTTP/1.1 is required");
    response.writeHead(200).flushHeaders();
    this.#transport.attach(from, kind, response);
  }

  async #onMessage(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!isMethod(request, response, "POST")) return;
    if (!this.#isCompatible(request, response)) return;
    this.#learnRemote(parseId(header(request.headers, "x-server-from")), request);
    const { clock, limits } = this.#context;
    const isTooLarge = Number(request.headers["content-length"] ?? 0) > limits.maxMessageBytes;
    const body = isTooLarge ? undefined : await readBody(clock, request, limits);
    if (body === undefined) return replyError(response, 400, "error reading raft message");
    let message: ReturnType<MessageReader["message"]>;
    try {
      message = this.#reader.message(body, 0, body.length);
    } catch {
      this.#context.metrics.of(0n).receiveFailures.value++;
      return replyError(response, 400, "error unmarshalling raft message");
    }
    if (!this.#transport.isStarted) return replyError(response, 503, "the member is stopping");
    if (this.#context.handler.isRemoved(message.from)) {
      this.#logRejection("rejected Raft message from removed member", message.from);
      return replyJsonError(response, 403, "cannot process message from removed member");
    }
    if (message.to !== this.#context.identity.memberId) {
      // etcd returns 403 here. An etcd sender exits when it receives 403, which is too drastic for
      // a stale peer URL.
      this.#logRejection("rejected Raft message to mismatch member", message.to);
      return replyError(response, 412, "to field mismatch");
    }
    const counters = this.#context.metrics.of(message.from);
    counters.receivedBytes.value += body.length;
    this.#context.receive([message], counters);
    response.writeHead(204).end();
  }

  async #onSnapshot(
    request: IncomingMessage,
    response: ServerResponse,
    isInvitation: boolean,
  ): Promise<void> {
    if (!isMethod(request, response, "POST")) return;
    if (!this.#isCompatible(request, response)) return;
    this.#learnRemote(parseId(header(request.headers, "x-server-from")), request);
    const { clock, limits } = this.#context;
    // Interim replies let the leader tell a long download from a hung connection.
    const keepAlive = isInvitation
      ? repeat(clock, limits.snapshotIdleTimeoutMs / 6, () => response.writeProcessing())
      : undefined;
    const { status, text } = await this.#snapshots.receive(request, isInvitation);
    keepAlive?.cancel();
    if (response.destroyed) return;
    if (status === 204) response.writeHead(204).end();
    else if (status === 403) replyJsonError(response, status, text);
    else replyError(response, status, text);
  }

  async #onDatabase(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!isMethod(request, response, "POST")) return;
    if (!this.#isCompatible(request, response)) return;
    const limits = { ...this.#context.limits, maxMessageBytes: maxHeldListBytes };
    const body = await readBody(this.#context.clock, request, limits);
    if (body === undefined)
      return replyError(response, 413, `the list of held files exceeds ${maxHeldListBytes} bytes`);
    await serveDatabase(this.#context, request, String(body), response);
  }

  /**
   * Checks the sender's version and cluster id. On a mismatch, it replies with status 412 and
   * returns false.
   */
  #isCompatible(request: IncomingMessage, response: ServerResponse): boolean {
    const { identity, log } = this.#context;
    response.setHeader("X-Etcd-Cluster-ID", formatId(identity.clusterId));
    const reason = incompatibility(request.headers, identity);
    if (reason === undefined) return true;
    log.warn("rejected a request from an incompatible member", {
      reason,
      "remote-peer-server-name": header(request.headers, "x-server-from"),
      "remote-peer-server-version": header(request.headers, "x-server-version"),
      "remote-peer-cluster-id": header(request.headers, "x-etcd-cluster-id"),
    });
    replyError(response, 412, reason);
    return false;
  }

  #learnRemote(from: bigint | undefined, request: IncomingMessage): void {
    const urls = header(request.headers, "x-peerurls");
    if (from !== undefined && urls) this.#transport.learnRemote(from, urls.split(","));
  }

  /**
   * After a reply that precedes the end of the request body, gives the sender time to read it and
   * then closes the connection.
   */
  #linger(request: IncomingMessage): void {
    if (request.complete) return;
    const { clock, limits } = this.#context;
    const destroy = (): void => {
      if (!request.complete) request.destroy();
    };
    const timer = clock.setTimer(limits.idleTimeoutMs, destroy, { unref: true });
    request.once("close", () => timer.cancel());
  }

  #logRejection(message: string, id: bigint, level: "info" | "warn" = "warn"): void {
    this.#context.log[level](message, { "remote-peer-id": formatId(id) });
  }
}

function isMethod(request: IncomingMessage, response: ServerResponse, method: string): boolean {
  if (request.method === method) return true;
  response.setHeader("Allow", method);
  replyError(response, 405, "Method Not Allowed");
  return false;
}

function replyError(response: ServerResponse, status: number, text: string): void {
  if (response.headersSent) return;
  response
    .writeHead(status, {
      "Content-Type": "text/plain; charset=utf-8",
      "X-Content-Type-Options": "nosniff",
    })
    .end(`${text}\n`);
}

function replyJsonError(response: ServerResponse, status: number, text: string): void {
  response
    .writeHead(status, { "Content-Type": "application/json" })
    .end(JSON.stringify({ message: text }));
}

/**
 * Reads a request's body. Resolves to undefined if the body is too large, stalls or is truncated.
 */
export function readBody(
  clock: Clock,
  request: IncomingMessage,
  limits: Pick<PeerLimits, "idleTimeoutMs" | "maxMessageBytes">,
): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const parts: Buffer[] = [];
    let bytes = 0;
    const timer = new IdleTimer(clock, limits.idleTimeoutMs, () => request.destroy());
    const settle = (body: Buffer | undefined): void => {
      timer.cancel();
      resolve(body);
    };
    request.on("data", (part: Buffer) => {
      timer.touch();
      bytes += part.length;
      if (bytes <= limits.maxMessageBytes) parts.push(part);
      else settle(undefined);
    });
    request.once("end", () => settle(Buffer.concat(parts)));
    request.once("close", () => settle(undefined));
  });
}
