// The Client that discovers instances in a registry and calls them over a transport.

import { LRUCache } from "lru-cache";
import { hint, insteadOf, Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Broker } from "../broker/broker.ts";
import { publishTo } from "../broker/typed-messages.ts";
import { type Call, requestsAreStreamed } from "../call/call.ts";
import { CallDeadline } from "../call/call-deadline.ts";
import { mapEach } from "../call/message-streams.ts";
import { type Codecs, standardCodecs } from "../codec/codecs.ts";
import { ComponentRules, registryKind } from "../component-rules.ts";
import type { Endpoint, Topic } from "../contract/contract.ts";
import { describeRegistry } from "../registry/not-found.ts";
import type { Registry } from "../registry/registry.ts";
import { NodeSelector } from "../selector/node-selector.ts";
import type { Selector } from "../selector/selector.ts";
import { type StrategyName, strategies } from "../selector/strategies.ts";
import { Connections } from "../transport/connections.ts";
import type { CallHead, DialOptions, Reply, Transport } from "../transport/transport.ts";
import { readDial, standardTransports } from "../transport/transport-rules.ts";
import { type Attempt, Attempts } from "./attempts.ts";
import { callRules, publishRules } from "./call-rules.ts";
import { type BreakerOptions, CircuitBreakers } from "./circuit-breakers.ts";
import type { CallOptions, Client, PublishOptions, StreamOptions } from "./client.ts";
import { DirectNodes } from "./direct-nodes.ts";
import { OutgoingCalls, type OutgoingOptions } from "./outgoing-calls.ts";
import { ReplayBuffer } from "./replay-buffer.ts";
import { attemptStream } from "./stream-attempt.ts";

/** The discovery, load balancing and retries of `createClient` and `NetworkClient`. */
export interface NetworkClientOptions extends OutgoingOptions {
  /**
   * The registry for service discovery. It is not needed if every call specifies an `address`.
   * Closing the client does not close it.
   */
  readonly registry?: Registry;
  /**
   * The load-balancing strategy by name, or a custom selector, which the client closes when it is
   * closed. Default "leastLoaded".
   */
  readonly selector?: Selector | StrategyName;
  /** The transports that the client can use. Default: http, grpc and tcp. */
  readonly transports?: readonly Transport[];
  /** The codecs for requests and replies, by content type. Default: `standardCodecs`. */
  readonly codecs?: Pick<Codecs, "of">;
  /** The broker that `publish` uses. Closing the client does not close it. */
  readonly broker?: Broker;
  /**
   * Maximum number of retries after the first attempt. A refused connection does not count. Default
   * 5.
   */
  readonly retries?: number;
  /**
   * Circuit breaker settings, or false to disable it. By default, a node's endpoint is skipped for
   * 10 s when half of at least 20 calls in 60 s have failed.
   */
  readonly breaker?: BreakerOptions | false;
  /** The TLS settings and limits of the client's connections. */
  readonly dial?: DialOptions;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
}

/**
 * Headers that are left out of the cache key, because they differ for every call and do not affect
 * the reply.
 */
const perCallHeaders: ReadonlySet<string> = new Set(["traceparent", "tracestate"]);

const clientRules = new ComponentRules<NetworkClientOptions>(
  "a client",
  {
    registry: registryKind,
    selector: Kind.either(Kind.oneOf(...Object.keys(strategies)), Kind.object),
    transports: Kind.listOf(Kind.object),
    codecs: Kind.object,
    broker: Kind.object,
    retries: Kind.number,
    breaker: Kind.either(Kind.object, Kind.boolean),
    dial: Kind.object,
    clock: Kind.object,
    timeoutMs: Kind.timeout,
    middleware: Kind.listOf(Kind.function),
    forwardHeaders: Kind.listOf(Kind.text),
    checkReplies: Kind.boolean,
  },
  { timeout: hint("use timeoutMs"), tls: insteadOf("dial", "use dial: { tls }") },
);

/** A client that finds instances in a registry and calls them over a transport. */
export class NetworkClient implements Client {
  readonly #calls: OutgoingCalls;
  readonly #attempts: Attempts;
  readonly #connections: Connections;
  readonly #selector: Selector | undefined;
  readonly #codecs: Pick<Codecs, "of">;
  readonly #broker: Broker | undefined;
  readonly #cache: LRUCache<string, Reply>;
  readonly #clock: Clock;
  #isClosed = false;

  constructor(rawOptions: NetworkClientOptions = {}) {
    const options = clientRules.read(rawOptions);
    const { breaker = {}, transports = standardTransports(), clock = systemClock } = options;
    this.#clock = clock;
    this.#calls = new OutgoingCalls(options, clock);
    this.#connections = new Connections(transports, readDial(options.dial), clock);
    this.#selector = selectorOf(options, clock);
    this.#attempts = new Attempts(options.retries ?? 5, {
      selector: this.#selector,
      registryName:
        options.registry === undefined ? "the selector" : describeRegistry(options.registry),
      direct: new DirectNodes(
        options.registry,
        transports.map(({ name }) => name),
        clock,
      ),
      connections: this.#connections,
      breakers: breaker === false ? undefined : new CircuitBreakers(breaker, clock),
      clock,
    });
    this.#codecs = options.codecs ?? standardCodecs;
    this.#broker = options.broker;
    this.#cache = createReplyCache(clock);
  }

  async call(endpoint: Endpoint, request: unknown, rawOptions: CallOptions = {}): Promise<unknown> {
    const options = callRules.read(rawOptions);
    this.#checkOpen();
    return this.#calls.call(endpoint, request, options, (call, time) =>
      endpoint.kind === "unary"
        ? this.#callUnary(endpoint, call, time, options)
        : this.#sendStream(endpoint, call, time, options),
    );
  }

  async *stream(
    endpoint: Endpoint,
    request: unknown,
    rawOptions: StreamOptions = {},
  ): AsyncGenerator<unknown> {
    const options = callRules.read(rawOptions);
    this.#checkOpen();
    yield* this.#calls.stream(endpoint, request, options, (call, time) =>
      this.#openStream(endpoint, call, time, options),
    );
  }

  async publish<Value>(
    topic: string | Topic<Value>,
    value: Value,
    options: PublishOptions = {},
  ): Promise<void> {
    this.#checkOpen();
    await publishTo(
      this.#broker,
      topic,
      value,
      this.#calls.headersFor(publishRules.read(options).headers),
    );
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await Promise.all([this.#connections.close(), this.#selector?.close()]);
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #callUnary(
    endpoint: Endpoint,
    call: Call,
    time: CallDeadline,
    options: CallOptions,
  ): Promise<unknown> {
    const codec = this.#codecs.of(endpoint.contentType);
    const body = codec.encode(call.request, endpoint.requestType);
    // Filters select instances that may reply differently, and functions cannot be part of a cache
    // key.
    const cacheMs = options.filters === undefined ? (options.cacheMs ?? 0) : 0;
    const key = cacheMs > 0 ? keyOf(call, body, options.address) : "";
    const cached = cacheMs > 0 ? this.#cache.get(key) : undefined;
    const { attemptMs } = options;
    const attempt: Attempt<Reply> = async ({ connection }, ended) => {
      using own =
        attemptMs === undefined ? undefined : this.#attemptDeadline(call, time, attemptMs);
      const limit = own ?? time;
      const { signal } = limit;
      const reply = connection.call(headOf(endpoint, call, limit), body, { signal });
      const result = await limit.limit(reply);
      ended();
      return { result };
    };
    const reply =
      cached ?? (await this.#attempts.run(call, time, withIdempotence(endpoint, options), attempt));
    if (cached === undefined && cacheMs > 0) this.#cache.set(key, reply, { ttl: cacheMs });
    Object.assign(call.replyHeaders, reply.headers);
    // Decode a copy, because the decoded message may share memory with the cached body.
    return codec.decode(cacheMs > 0 ? Buffer.from(reply.body) : reply.body, endpoint.responseType);
  }

  #attemptDeadline(call: Call, time: CallDeadline, attemptMs: number): CallDeadline {
    const timeoutMs = Math.min(attemptMs, time.leftMs());
    const what = `${call.service}/${call.endpoint} at ${call.peer}`;
    return new CallDeadline({ what, timeoutMs, signals: [time.signal] }, this.#clock);
  }

  async #sendStream(
    endpoint: Endpoint,
    call: Call,
    time: CallDeadline,
    options: CallOptions,
  ): Promise<unknown> {
    const replies: unknown[] = [];
    for await (const reply of this.#openStream(endpoint, call, time, options)) {
      // Keep reading after the first reply, because the status arrives at the end of the stream.
      if (replies.push(reply) > 1) break;
    }
    if (replies.length === 1) return replies[0];
    const count = replies.length === 0 ? "no reply" : "more than one reply";
    throw new StatusError(Status.INTERNAL, `${call.service}/${call.endpoint} returned ${count}`);
  }

  async *#openStream(
    endpoint: Endpoint,
    call: Call,
    time: CallDeadline,
    options: StreamOptions,
  ): AsyncGenerator<unknown> {
    const codec = this.#codecs.of(endpoint.contentType);
    const requests = requestsAreStreamed(endpoint.kind)
      ? (call.request as AsyncIterable<unknown>)
      : justOne(call.request);
    const bodies = mapEach(requests, (request) => codec.encode(request, endpoint.requestType));
    const buffer = new ReplayBuffer(bodies);
    try {
      const replies = await this.#attempts.run(
        call,
        time,
        withIdempotence(endpoint, options),
        (route, ended) =>
          attemptStream(buffer, route.connection, headOf(endpoint, call, time), time.signal, ended),
        () => buffer.canRepeat,
      );
      for await (const body of replies) yield codec.decode(body, endpoint.responseType);
    } finally {
      buffer.close();
    }
  }

  #checkOpen(): void {
    if (!this.#isClosed) return;
    throw new StatusError(Status.CANCELLED, "The client is closed", { notExecuted: true });
  }
}

/**
 * Returns the client's selector, or undefined if it has neither a registry nor a custom selector.
 */
function selectorOf(options: NetworkClientOptions, clock: Clock): Selector | undefined {
  const { registry, selector = "leastLoaded" } = options;
  if (typeof selector !== "string") return selector;
  return registry && new NodeSelector(registry, { strategy: selector, clock });
}

async function* justOne(message: unknown): AsyncGenerator<unknown> {
  yield message;
}

function withIdempotence(endpoint: Endpoint, options: StreamOptions) {
  return { ...options, isIdempotent: options.idempotent ?? endpoint.idempotent };
}

function headOf(endpoint: Endpoint, call: Call, time: CallDeadline): CallHead {
  return {
    service: endpoint.service,
    endpoint: endpoint.name,
    contentType: endpoint.contentType,
    headers: call.headers,
    timeoutMs: time.leftMs(),
  };
}

function keyOf(call: Call, body: Uint8Array, address = ""): string {
  const headers = Object.entries(call.headers).filter(([name]) => !perCallHeaders.has(name));
  const head = JSON.stringify([call.service, call.endpoint, address, headers.sort()]);
  return `${head}${Buffer.from(body.buffer, body.byteOffset, body.length).toString("latin1")}`;
}

const maxCacheBytes = 32 << 20;
/** Estimated overhead of an entry, excluding its key and body. */
const cacheEntryBytes = 256;

/** An LRU cache of replies, bounded in bytes, with a TTL for each entry. */
export function createReplyCache(clock: Clock): LRUCache<string, Reply> {
  return new LRUCache({
    maxSize: maxCacheBytes,
    sizeCalculation: ({ body }, key) => cacheEntryBytes + key.length + body.length,
    perf: clock,
    ttlResolution: 0,
  });
}
