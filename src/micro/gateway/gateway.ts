// An HTTP gateway to registered services. `POST /greeter/hello` with a JSON body calls the endpoint
// "hello" on an instance of "greeter". Bodies pass through unchanged, and the service decodes and
// validates them.

import { isCausedByAbort } from "../../base/async/abort.ts";
import { isThenable } from "../../base/encoding/strict-json.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { hint, Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { requestsAreStreamed } from "../call/call.ts";
import { type Middleware, untilEnded } from "../call/middleware.ts";
import { NetworkClient, type NetworkClientOptions } from "../client/network-client.ts";
import { bytesCodec } from "../codec/codec.ts";
import { ComponentRules } from "../component-rules.ts";
import type { Endpoint } from "../contract/contract.ts";
import type { Registry } from "../registry/registry.ts";
import {
  openStatusPages,
  type StatusPages,
  type StatusPagesOptions,
} from "../service/status-pages.ts";
import { HttpTransport } from "../transport/http-transport.ts";
import type {
  CallContext,
  CallHandler,
  CallHead,
  EndpointKind,
  ListenOptions,
  Reply,
  Socket,
  TransportListener,
} from "../transport/transport.ts";
import { readListen } from "../transport/transport-rules.ts";
import { EndpointCatalog } from "./endpoint-catalog.ts";
import { forwardHeaders } from "./forward-headers.ts";

/** Controls where a `Gateway` listens and which services it exposes. */
export interface GatewayOptions {
  /** The registry for service discovery. Closing the gateway does not close it. */
  readonly registry: Registry;
  /** The address to listen on. Default "127.0.0.1:0". */
  readonly address?: string;
  /** The TLS settings and limits of a listener. */
  readonly listen?: ListenOptions;
  /**
   * Decides which services are reachable through the gateway. If it throws, the error is logged and
   * the service is not reachable. Default: all.
   */
  readonly expose?: (service: string) => boolean;
  /**
   * Middleware for every call, for example for authentication or rate limiting. It also sees
   * headers that are not forwarded, such as cookies. Headers that it sets in `call.headers` are
   * forwarded to the service.
   */
  readonly middleware?: readonly Middleware[];
  /** Options for the client that calls the services. */
  readonly client?: Omit<NetworkClientOptions, "registry" | "middleware" | "codecs">;
  /** Serves /health and /metrics on a separate address. */
  readonly pages?: StatusPagesOptions;
  /** How long `close` waits for in-flight calls, in milliseconds. Default 5,000. */
  readonly drainMs?: number;
  /** Receives reports of problems. By default, errors become process warnings. */
  readonly log?: Logger;
}

const rules = new ComponentRules<GatewayOptions>(
  "a gateway",
  {
    registry: Kind.object,
    address: Kind.text,
    listen: Kind.object,
    // Silently ignoring `expose: false` would expose every service.
    expose: { ...Kind.function, isExact: true },
    middleware: Kind.listOf(Kind.function),
    client: Kind.object,
    pages: Kind.object,
    drainMs: Kind.timeout,
    log: Kind.object,
  },
  { port: hint('use address: "host:port"'), tls: hint("use listen: { tls }") },
);

/**
 * Exposes registered services over plain HTTP.
 *
 * ```ts
 * const gateway = new Gateway({ registry, address: "0.0.0.0:8080" });
 * await gateway.start();
 * // curl -d '{"name": "Ann"}' -H 'content-type: application/json' localhost:8080/greeter/hello
 * ```
 */
export class Gateway implements CallHandler {
  readonly #options: GatewayOptions;
  readonly #catalog: EndpointCatalog;
  readonly #client: NetworkClient;
  readonly #log: Logger;
  #opening: Promise<void> | undefined;
  #listener: TransportListener | undefined;
  #pages: StatusPages | undefined;

  constructor(rawOptions: GatewayOptions) {
    const options = rules.read(rawOptions);
    if (options.registry === undefined) {
      const text = "Cannot create a gateway without a registry: pass { registry }";
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    const { registry, middleware = [], client, log = warningLog(systemClock) } = options;
    this.#options = options;
    this.#log = log.named("gateway");
    this.#catalog = new EndpointCatalog(registry, this.#log);
    this.#client = new NetworkClient({
      ...client,
      registry,
      middleware: [logFailures(this.#log), withHeaders, forwardHeaders(middleware)],
      codecs: { of: () => bytesCodec },
    });
  }

  /** The "host:port" that the gateway listens on, or "" before it has started. */
  get address(): string {
    return this.#listener?.address ?? "";
  }

  /** True from the time that the gateway listens until it begins to close. */
  get isHealthy(): boolean {
    return this.#listener !== undefined;
  }

  /** Starts listening. Resolves when all currently registered services are reachable. */
  async start(): Promise<void> {
    try {
      this.#opening ??= this.#open();
      await this.#opening;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /**
   * Stops listening, gives in-flight calls `drainMs` to finish, and closes the connections to
   * services.
   */
  async close(): Promise<void> {
    // Wait for a start in progress, so that its resources can be closed. `start` reports its own
    // failure.
    if (this.#listener === undefined) await Promise.allSettled([this.#opening]);
    const listener = this.#listener;
    this.#listener = undefined;
    await listener?.close(this.#options.drainMs ?? 5_000);
    await Promise.all([this.#catalog.close(), this.#client.close(), this.#pages?.close()]);
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @deprecated Use `getService` of the registry. */
  kindOf(service: string, endpoint: string): EndpointKind | undefined {
    const kind = this.#find(service, endpoint)?.kind;
    return kind === undefined || kind === "unary" ? kind : "stream";
  }

  /** @deprecated Use `call` of a NetworkClient. */
  async call(head: CallHead, body: Uint8Array, context: CallContext): Promise<Reply> {
    const endpoint = this.#endpointOf(head);
    return (await this.#client.call(endpoint, body, optionsOf(head, context))) as Reply;
  }

  /** @deprecated Use `stream` of a NetworkClient. */
  async open(head: CallHead, socket: Socket, context: CallContext): Promise<void> {
    const endpoint = this.#endpointOf(head);
    const options = optionsOf(head, context);
    const { messages } = socket;
    // Send a single request as a one-message stream. The service sees the stream end after it.
    const streamed: Endpoint = { ...endpoint, kind: "bidi" };
    const request = requestsAreStreamed(endpoint.kind) ? messages : firstOf(messages);
    for await (const reply of this.#client.stream(streamed, request, options)) {
      await socket.send(reply as Uint8Array);
    }
    socket.end();
  }

  async #open(): Promise<void> {
    const { address = "127.0.0.1:0", listen, pages } = this.#options;
    if (pages !== undefined) this.#pages = await openStatusPages(pages, this, this.#log);
    await this.#catalog.start();
    this.#listener = await new HttpTransport().listen(address, this, readListen(listen));
  }

  #find(service: string, endpoint: string): Endpoint | undefined {
    return this.#isExposed(service) ? this.#catalog.find(service, endpoint) : undefined;
  }

  /** Never throws, because the transport calls it while it parses a connection's input. */
  #isExposed(service: string): boolean {
    const logFailure = (error: unknown) =>
      this.#log.error("expose failed, so the service is not exposed", { service, error });
    try {
      const isExposed = this.#options.expose === undefined || this.#options.expose(service);
      if (!isThenable(isExposed)) return isExposed;
      Promise.resolve(isExposed).catch(logFailure);
      this.#log.error(
        "expose returned a promise, so nothing is exposed; return true or false, or decide in middleware",
      );
    } catch (error) {
      logFailure(error);
    }
    return false;
  }

  #endpointOf({ service, endpoint, contentType }: CallHead): Endpoint {
    const found = this.#find(service, endpoint);
    // The last instance may have left since `kindOf` was called. The call then fails with the
    // appropriate error.
    const gone = { service, name: endpoint, kind: "unary", idempotent: false } as const;
    return { ...(found ?? gone), contentType };
  }
}

/** Logs the exceptions of middleware, which the caller sees only as "internal error". */
function logFailures(log: Logger): Middleware {
  return (call, next) =>
    untilEnded(call, next, (error) => {
      if (error === undefined || error instanceof StatusError) return;
      const { service, endpoint, signal } = call;
      if (isCausedByAbort(error, signal)) return;
      const stack = error instanceof Error ? error.stack : undefined;
      log.error("a middleware failed", { service, endpoint, error, stack });
    });
}

/** Wraps a unary reply with its headers, as the transport expects. */
const withHeaders: Middleware = async (call, next) => {
  const body = await next();
  return call.kind === "unary" ? { headers: call.replyHeaders, body } : body;
};

function optionsOf({ headers, timeoutMs }: CallHead, { signal }: CallContext) {
  const isLimited = timeoutMs !== Number.POSITIVE_INFINITY;
  return { headers, signal, ...(isLimited && { timeoutMs }) };
}

async function* firstOf(messages: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const message of messages) {
    yield message;
    return;
  }
}
