// The JSON gateway, which serves gRPC methods as POST requests under /v3/ with etcd's routes, field
// names and errors.
//
// The gateway has no code for individual services. It encodes the JSON request as protobuf, makes
// an in-process call through the same interceptors as a network call, and converts the response to
// JSON. The listener limits the size of requests, and responses are produced only as fast as the
// client reads them.
//
// Every route also accepts a WebSocket, which carries one call. Its messages take the place of the
// request body, and each line of the response becomes a message (see gateway-socket.ts).

import { runSteps, type Steps } from "../../../base/async/steps.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { HttpReply, HttpRequest, HttpUpgrade } from "../../../rpc/http2/http-handler.ts";
import { ConnectionOrigins } from "../call-origin.ts";
import { metadataOf, webSocketMetadataOf } from "./gateway-metadata.ts";
import { sendStatus } from "./gateway-status.ts";
import { JsonReply, Replies } from "./json-reply.ts";
import { JsonError, stepBytes } from "./json-scan.ts";
import { JsonRequests } from "./json-to-message.ts";
import { LocalCall, LocalSession } from "./local-call.ts";
import { type Route, routes } from "./routes.ts";

type Headers = Readonly<Record<string, string>>;

const prefix = "/v3/";
/** The route prefix that etcd 3.3 used. */
const legacyPrefix = "/v3beta/";
/** An empty body stands for a message with no fields set. */
const emptyMessage = Buffer.alloc(0);
const messagesPerStep = 64;
/**
 * A stream's remaining requests wait while more than this many bytes of its responses are unread.
 */
const maxUnreadBytes = 1 << 20;

export class Gateway {
  readonly #server: Pick<GrpcServer, "onStream">;
  readonly #replies = new Replies();

  constructor(server: Pick<GrpcServer, "onStream">) {
    this.#server = server;
  }

  /** Returns whether the gateway serves this path. */
  static owns(path: string): boolean {
    return path.startsWith(prefix) || path.startsWith(legacyPrefix);
  }

  /**
   * Serves one request and resolves when its body is no longer needed. The `common` headers are
   * added to the response.
   */
  async handle(
    path: string,
    request: HttpRequest,
    reply: HttpReply,
    common: Headers,
  ): Promise<void> {
    const known = path.startsWith(legacyPrefix) ? prefix + path.slice(legacyPrefix.length) : path;
    const route = routes.get(known);
    if (request.upgrade) return this.#serveWebSocket(route, request, request.upgrade);
    if (route === undefined) return sendStatus(reply, common, Status.NOT_FOUND, "Not Found");
    if (request.method !== "POST" || isOverridden(request)) {
      return sendStatus(reply, common, Status.UNIMPLEMENTED, "Method Not Allowed");
    }
    try {
      const metadata = metadataOf(request.headers);
      const requests = new JsonRequests(route.request, request.body);
      const isLong = request.body.length > stepBytes;
      const first = isLong
        ? await this.#replies.turns.run(requests.next())
        : runSteps(requests.next());
      if (isLong && request.signal.aborted) return;
      const answer = new JsonReply(route, reply, common, this.#replies);
      const call = this.#begin(route, metadata, request, answer);
      // A method that takes one request ignores anything after the first JSON value.
      if (!route.streamsIn) return call.write(first ?? emptyMessage, true);
      if (first !== undefined) call.write(first, false);
      const rest = writeRest(requests, call);
      if (!isLong) return runSteps(rest);
      while (!(await this.#replies.turns.call(() => rest.next())).done) {
        if (call.bufferedBytes > maxUnreadBytes) await answer.written;
      }
    } catch (error) {
      sendRefusal(route, reply, common, error);
    }
  }

  async #serveWebSocket(route: Route | undefined, request: HttpRequest, upgrade: HttpUpgrade) {
    // The library takes longer to load than the whole gateway, and few members need it.
    const { GatewaySocket } = await import("./gateway-socket.ts");
    const socket = GatewaySocket.accept(upgrade);
    if (socket === undefined) return;
    if (route === undefined) return sendStatus(socket, {}, Status.NOT_FOUND, "Not Found");
    const answer = new JsonReply(route, socket, {}, this.#replies);
    let call: LocalCall | undefined;
    try {
      // The call begins at once, so that the limits count an idle socket and a stop ends it.
      call = this.#begin(route, webSocketMetadataOf(request.headers), request, answer);
      await this.#forward(route, socket.messages(), call, answer);
    } catch (error) {
      call?.cancel("the request is malformed");
      sendRefusal(route, socket, {}, error);
    }
  }

  /** Passes requests to the call, as fast as the service takes them and the client reads responses. */
  async #forward(route: Route, bodies: AsyncIterable<Buffer>, call: LocalCall, answer: JsonReply) {
    const { turns } = this.#replies;
    const resumed = new Wakeup();
    call.whenConsumed = call.whenEnded = () => resumed.wake();
    let hasRequest = false;
    try {
      for await (const body of bodies) {
        const requests = new JsonRequests(route.request, body);
        for (;;) {
          const next = await turns.run(requests.next());
          if (next === undefined) break;
          hasRequest = true;
          call.write(next, !route.streamsIn);
          if (!route.streamsIn || call.ended) return;
          if (call.isPaused) await resumed.wait();
          if (call.bufferedBytes > maxUnreadBytes) await answer.written;
        }
      }
    } catch (error) {
      // As in a request body, malformed JSON after the first request only ends the requests.
      if (!hasRequest || !(error instanceof JsonError)) throw error;
      call.halfClose();
    }
  }

  #begin(route: Route, metadata: string[], request: HttpRequest, answer: JsonReply): LocalCall {
    const { remoteAddress, secure } = request;
    const session = new LocalSession(remoteAddress, secure, undefined, this.#replies);
    // The certificate does not authorize a call through the gateway, but it still names the caller.
    const peer = { address: remoteAddress, certificate: request.peerCertificate() };
    const protocol = request.upgrade ? "websocket" : "http";
    session.origins = new ConnectionOrigins(protocol, peer, request.headers["user-agent"]);
    const call = new LocalCall(this.#server, { path: route.method, metadata, session }, answer);
    answer.onBuffered = (bytes) => {
      call.bufferedBytes = bytes;
    };
    answer.reply.onGone = () => {
      answer.abandon();
      call.cancel("the client disconnected");
    };
    return call;
  }
}

/** Responds to a malformed request, and rethrows any other error. */
function sendRefusal(route: Route, reply: HttpReply, common: Headers, error: unknown): void {
  if (error instanceof StatusError) return sendStatus(reply, common, error.code, error.message);
  if (!(error instanceof JsonError)) throw error;
  const lead = route.streamsIn ? "Failed to decode request: " : "";
  sendStatus(reply, common, Status.INVALID_ARGUMENT, lead + error.message);
}

/**
 * Writes the remaining requests of a stream and half-closes it. Malformed JSON ends the stream of
 * requests.
 */
function* writeRest(requests: JsonRequests, call: LocalCall): Steps {
  try {
    for (let count = 1; !call.ended; count++) {
      const message = yield* requests.next();
      if (message === undefined) break;
      call.write(message, false);
      if (count % messagesPerStep === 0 || message.length > stepBytes / messagesPerStep) yield;
    }
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
  }
  call.halfClose();
}

/**
 * Returns true if a form request overrides its method with one other than POST, which no route
 * accepts.
 */
function isOverridden({ headers }: HttpRequest): boolean {
  const override = headers["x-http-method-override"];
  const isForm = headers["content-type"] === "application/x-www-form-urlencoded";
  return isForm && override !== undefined && override !== "" && override.toUpperCase() !== "POST";
}
