// The JSON gateway, which serves gRPC methods as POST requests under /v3/ with etcd's routes, field
// names and errors.
//
// The gateway has no code for individual services. It encodes the JSON request as protobuf, makes
// an in-process call through the same interceptors as a network call, and converts the response to
// JSON. The listener limits the size of requests, and responses are produced only as fast as the
// client reads them.

import { runSteps, type Steps } from "../../../base/async/steps.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { HttpReply, HttpRequest } from "../../../rpc/http2/http-handler.ts";
import { metadataOf } from "./gateway-metadata.ts";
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
      reply.onGone = () => {
        answer.abandon();
        call.cancel("the client disconnected");
      };
      // A method that takes one request ignores anything after the first JSON value.
      if (!route.streamsIn) return call.write(first ?? emptyMessage, true);
      if (first !== undefined) call.write(first, false);
      const rest = writeRest(requests, call);
      if (!isLong) return runSteps(rest);
      while (!(await this.#replies.turns.call(() => rest.next())).done) {
        if (call.bufferedBytes > maxUnreadBytes) await answer.written;
      }
    } catch (error) {
      if (error instanceof StatusError) return sendStatus(reply, common, error.code, error.message);
      if (!(error instanceof JsonError)) throw error;
      const lead = route.streamsIn ? "Failed to decode request: " : "";
      sendStatus(reply, common, Status.INVALID_ARGUMENT, lead + error.message);
    }
  }

  #begin(route: Route, metadata: string[], request: HttpRequest, answer: JsonReply): LocalCall {
    const { remoteAddress, secure } = request;
    const session = new LocalSession(remoteAddress, secure, undefined, this.#replies);
    const call = new LocalCall(this.#server, { path: route.method, metadata, session }, answer);
    answer.onBuffered = (bytes) => {
      call.bufferedBytes = bytes;
    };
    return call;
  }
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
