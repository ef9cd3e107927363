// Builds request headers. The headers that all calls of a method share are prepared once per
// connection, so that HPACK encodes them only once. A call gets its own list only if it adds
// headers.

import type { Clock } from "../../../io/time/clock.ts";
import { prepareHeaders } from "../../http2/prepared-headers.ts";
import type { ClientHttp2Session, HeaderList, PreparedHeaders } from "../../http2/types.ts";
import { acceptEncoding } from "../compression.ts";
import type { Endpoint } from "../target.ts";
import { formatTimeout } from "../timeout.ts";
import type { ClientCall } from "./client-call.ts";

/** Cache limits: the methods per connection, and the distinct timeouts per method. */
const maxMethods = 256;
const maxTimeouts = 4;
/** Timeouts above this are rounded up to whole milliseconds. */
const coarseFromMs = 100;

/** The cached headers of one method on one connection. */
interface MethodHeaders {
  readonly plain: PreparedHeaders;
  /**
   * Header lists that include a grpc-timeout. A timeout is cached after it occurs twice in a row.
   */
  readonly timed: Map<string, PreparedHeaders>;
  lastTimeout: string;
}

export class RequestHeaders {
  readonly #clock: Clock;
  /** Overrides the endpoint's authority, if set. */
  readonly #authority: string | undefined;
  /** The headers that identify the client, such as its user agent. */
  readonly #identity: readonly string[];
  readonly #bySession = new WeakMap<ClientHttp2Session, Map<string, MethodHeaders>>();

  constructor(clock: Clock, authority: string | undefined, identity: readonly string[]) {
    this.#clock = clock;
    this.#authority = authority;
    this.#identity = identity;
  }

  /**
   * Returns the headers for a call. grpc-timeout is the time that remains until the call's
   * deadline.
   */
  for(call: ClientCall, session: ClientHttp2Session): HeaderList | PreparedHeaders {
    const common = this.#common(call.method.path, session);
    const { authorization } = call;
    const { metadata, encoding = "identity", authority } = call.options;
    const timeout =
      call.deadlineMs === Number.POSITIVE_INFINITY ? "" : this.#timeoutOf(call.deadlineMs);
    const hasMetadata = authorization !== undefined || metadata?.isEmpty === false;
    if (!hasMetadata && encoding === "identity" && authority === undefined) {
      return timeout === "" ? common.plain : timedHeaders(common, timeout);
    }
    const list = common.plain.list.slice();
    if (timeout !== "") list.push("grpc-timeout", timeout);
    if (encoding !== "identity") list.push("grpc-encoding", encoding);
    if (authority !== undefined) list[list.indexOf(":authority") + 1] = authority;
    metadata?.appendTo(list);
    authorization?.appendTo(list);
    return list;
  }

  /**
   * Formats the remaining time coarsely, so that calls with the same timeout have identical
   * headers, which both ends can cache.
   */
  #timeoutOf(deadlineMs: number): string {
    const remainingMs = deadlineMs - this.#clock.now();
    return formatTimeout(remainingMs > coarseFromMs ? Math.ceil(remainingMs) : remainingMs);
  }

  #common(path: string, session: ClientHttp2Session): MethodHeaders {
    let byMethod = this.#bySession.get(session);
    if (byMethod === undefined) {
      byMethod = new Map();
      this.#bySession.set(session, byMethod);
    }
    let headers = byMethod.get(path);
    if (headers === undefined) {
      const plain = prepareHeaders([
        ":method",
        "POST",
        ":scheme",
        session.secure ? "https" : "http",
        ":path",
        path,
        ":authority",
        this.#authority ?? authorityOf(session),
        "content-type",
        "application/grpc",
        "te",
        "trailers",
        ...this.#identity,
        "grpc-accept-encoding",
        acceptEncoding,
      ]);
      headers = { plain, timed: new Map(), lastTimeout: "" };
      if (byMethod.size < maxMethods) byMethod.set(path, headers);
    }
    return headers;
  }
}

function timedHeaders(common: MethodHeaders, timeout: string): HeaderList | PreparedHeaders {
  const known = common.timed.get(timeout);
  if (known !== undefined) return known;
  const list = common.plain.list.concat("grpc-timeout", timeout);
  if (timeout !== common.lastTimeout) {
    common.lastTimeout = timeout;
    return list;
  }
  // The first calls of a process are slow, so their timeouts are not those of the later ones.
  if (common.timed.size >= maxTimeouts) common.timed.clear();
  const prepared = prepareHeaders(list);
  common.timed.set(timeout, prepared);
  return prepared;
}

function authorityOf(session: ClientHttp2Session): string {
  return (session.context as Endpoint).authority;
}
