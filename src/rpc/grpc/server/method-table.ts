// A server's registered methods, keyed by path, and the parsing of request headers into a CallHead.
// The server can reuse a CallHead, because a session returns the same list object for repeated
// header blocks.

import type { CallTap } from "../../../base/call-tap.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { HeaderList, Http2Session } from "../../http2/types.ts";
import { parseEncoding } from "../compression.ts";
import type { Failure, FailureReason } from "../failure.ts";
import type { RawStreamOpener, RawUnaryHandler, ServerCall } from "../server-types.ts";
import { isGrpcContentType } from "../status-text.ts";
import { parseTimeout } from "../timeout.ts";
import type { Encoding, MethodInfo, MethodKind } from "../types.ts";

/** The counters of one method. They never decrease. */
export interface MethodStats {
  /** Number of calls so far, including those in flight. */
  started: number;
  /** Number of finished calls, indexed by status code. */
  readonly handled: number[];
  /** Number of request messages of all calls. */
  messagesReceived: number;
  /** Number of response messages of all calls. */
  messagesSent: number;
  /** Total size of the received messages, excluding their 5-byte prefixes. */
  bytesReceived: number;
  /** Total size of the response messages. */
  bytesSent: number;
}

/** Call counts of all clients that report the same API version. */
export interface ClientCalls {
  /** Number of calls with one request and one response. */
  unary: number;
  /** Number of calls with a stream in either direction. */
  stream: number;
}

export type TapFactory = (call: ServerCall, session: Http2Session) => CallTap;

export interface RegisteredMethod extends MethodInfo {
  /** Exactly one of `unary` and `stream` is set. */
  readonly unary: RawUnaryHandler | undefined;
  readonly stream: RawStreamOpener | undefined;
  readonly stats: MethodStats;
  readonly tapOf: TapFactory | undefined;
}

/** The reason why a request is rejected before a call is created. */
export interface HeadFailure extends Failure {
  /** The HTTP status of the response. It is 200 if only the gRPC status reports the failure. */
  readonly httpStatus: number;
}

export interface CallHead {
  readonly headers: HeaderList;
  readonly path: string;
  /** Undefined if the method is unknown, in which case `failure` is set. */
  readonly method: RegisteredMethod | undefined;
  readonly failure: HeadFailure | undefined;
  readonly timeoutMs: number;
  /** The compression of the request messages. */
  readonly encoding: Encoding;
  readonly acceptEncoding: string | undefined;
  /** The counters for the version in the request's `client-api-version` header. */
  readonly clientCalls: ClientCalls;
}

/**
 * Clients can report any version, so the number of distinct versions is limited. Further ones count
 * as "unknown".
 */
const maxClientVersions = 32;

export class MethodTable {
  readonly #methods = new Map<string, RegisteredMethod>();
  readonly services = new Set<string>();
  readonly clientCalls = new Map<string, ClientCalls>();
  readonly #acceptsAnyCodec: boolean;

  constructor(acceptsAnyCodec = false) {
    this.#acceptsAnyCodec = acceptsAnyCodec;
  }

  /** Registers a method. Throws if the path is malformed or already registered. */
  add(
    path: string,
    kind: MethodKind,
    unary: RawUnaryHandler | undefined,
    stream: RawStreamOpener | undefined,
    tapOf?: TapFactory,
  ): void {
    // A hand-written grpc-js definition may have a path without a service name.
    const parts = splitPath(path.lastIndexOf("/") === 0 ? `/${path}` : path);
    if (parts === undefined)
      throw new Error(`Cannot register "${path}": the path must have the form /service/method`);
    if (this.#methods.has(path))
      throw new Error(`Cannot register ${path}: the method is already registered`);
    const stats = {
      started: 0,
      handled: new Array(17).fill(0),
      messagesReceived: 0,
      messagesSent: 0,
      bytesReceived: 0,
      bytesSent: 0,
    };
    this.#methods.set(path, {
      path,
      service: parts.service,
      name: parts.method,
      kind,
      unary,
      stream,
      stats,
      tapOf,
    });
    this.services.add(parts.service);
  }

  /** Removes a method. Returns false if it was not registered. */
  remove(path: string): boolean {
    const service = this.#methods.get(path)?.service;
    if (service === undefined) return false;
    this.#methods.delete(path);
    if (![...this.values()].some((one) => one.service === service)) this.services.delete(service);
    return true;
  }

  get(path: string): RegisteredMethod | undefined {
    return this.#methods.get(path);
  }

  values(): IterableIterator<RegisteredMethod> {
    return this.#methods.values();
  }

  /** Parses a request's headers. Problems are reported in `failure` and never thrown. */
  readHead(headers: HeaderList): CallHead {
    let path = "";
    let httpMethod = "";
    let contentType = "";
    let timeout: string | undefined;
    let encodingName: string | undefined;
    let clientVersion = "unknown";
    let acceptEncoding: string | undefined;
    for (let i = 0; i + 1 < headers.length; i += 2) {
      const value = headers[i + 1] as string;
      switch (headers[i]) {
        case ":path":
          path = value;
          break;
        case ":method":
          httpMethod = value;
          break;
        case "content-type":
          contentType = value;
          break;
        case "client-api-version":
          clientVersion = value;
          break;
        case "grpc-timeout":
          timeout = value;
          break;
        case "grpc-encoding":
          encodingName = value;
          break;
        case "grpc-accept-encoding":
          acceptEncoding = value;
          break;
        default:
      }
    }
    const method = this.#methods.get(path);
    const encoding = parseEncoding(encodingName);
    const timeoutMs = timeout === undefined ? Number.POSITIVE_INFINITY : parseTimeout(timeout);
    // The listener passes on only requests whose content type starts with "application/grpc".
    let failure = checkTransport(
      httpMethod,
      this.#acceptsAnyCodec ? "application/grpc" : contentType,
    );
    if (failure === undefined && timeoutMs === undefined) {
      const quotedValue = JSON.stringify(timeout);
      const text = `malformed grpc-timeout: ${quotedValue}`;
      failure = grpcFailure(Status.INTERNAL, text, { kind: "timeout-header", quotedValue });
    }
    if (failure === undefined && method === undefined)
      failure = grpcFailure(Status.UNIMPLEMENTED, this.#unknownText(path), {
        kind: "unknown-method",
      });
    if (failure === undefined && encoding === undefined) {
      const quotedValue = JSON.stringify(encodingName);
      const text = `grpc: Decompressor is not installed for grpc-encoding ${quotedValue}`;
      failure = grpcFailure(Status.UNIMPLEMENTED, text, { kind: "encoding-header", quotedValue });
    }
    return {
      headers,
      path,
      method,
      failure,
      timeoutMs: timeoutMs ?? Number.POSITIVE_INFINITY,
      encoding: encoding ?? "identity",
      acceptEncoding,
      clientCalls: this.#callsOf(clientVersion),
    };
  }

  #callsOf(clientVersion: string): ClientCalls {
    const known = this.clientCalls.get(clientVersion);
    if (known !== undefined) return known;
    if (this.clientCalls.size >= maxClientVersions && clientVersion !== "unknown") {
      return this.#callsOf("unknown");
    }
    const calls = { unary: 0, stream: 0 };
    this.clientCalls.set(clientVersion, calls);
    return calls;
  }

  #unknownText(path: string): string {
    const parts = splitPath(path);
    if (parts === undefined) return `malformed method name: ${JSON.stringify(path)}`;
    return this.services.has(parts.service)
      ? `unknown method ${parts.method} for service ${parts.service}`
      : `unknown service ${parts.service}`;
  }
}

function splitPath(path: string): { service: string; method: string } | undefined {
  const slash = path.lastIndexOf("/");
  if (path.charCodeAt(0) !== 0x2f || slash < 1) return undefined;
  return { service: path.slice(1, slash), method: path.slice(slash + 1) };
}

function grpcFailure(code: StatusCode, message: string, reason: FailureReason): HeadFailure {
  return { httpStatus: 200, code, message, reason };
}

function checkTransport(httpMethod: string, contentType: string): HeadFailure | undefined {
  if (httpMethod !== "POST") {
    const message = `Received a HEADERS frame with :method "${httpMethod}" which should be POST`;
    return { httpStatus: 405, code: Status.INTERNAL, message };
  }
  if (!isGrpcContentType(contentType)) {
    const message = `invalid gRPC request content-type ${JSON.stringify(contentType)}`;
    return { httpStatus: 415, code: Status.INTERNAL, message };
  }
  return undefined;
}
