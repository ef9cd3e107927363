// The Client interface. Applications usually call a contract's endpoints as functions, through
// `createClient`. Tools that discover services at run time use a Client directly.

import type { StatusError } from "../../base/status.ts";
import { repliesAreStreamed } from "../call/call.ts";
import type {
  Contract,
  Endpoint,
  EndpointTypes,
  Topic,
  TypesByEndpoint,
} from "../contract/contract.ts";
import type { SelectOptions } from "../selector/selector.ts";
import type { Headers } from "../transport/transport.ts";

/** The options that every call accepts, including calls with streamed replies. */
export interface StreamOptions {
  /** Cancels the call, on the server too. */
  readonly signal?: AbortSignal;
  /**
   * Total timeout, including retries. Inside a handler, it is capped by the deadline of the call
   * being handled. Default: the client's `timeoutMs`, or no limit if replies are streamed.
   */
  readonly timeoutMs?: number;
  /** Request headers, which the handler finds in `call.headers`. */
  readonly headers?: Headers;
  /**
   * Sends the call to the instance at this "host:port". The call uses the transport that the
   * registry lists for it, or else the first of the client's `transports`.
   */
  readonly address?: string;
  /** The routing key for the hash strategy. Calls with the same key go to the same node. */
  readonly key?: string;
  /**
   * Restricts the instances that may take the call. See `byVersion`, `byEndpoint` and `byLabel`.
   */
  readonly filters?: SelectOptions["filters"];
  /**
   * Whether the call may be retried when its outcome is unknown. Overrides the contract's setting.
   */
  readonly idempotent?: boolean;
}

/** The options of a call that has a single reply. */
export interface CallOptions<Result = unknown> extends StreamOptions {
  /**
   * Timeout for each attempt. When it expires, an idempotent call is retried on another instance.
   * Default: the call's timeout.
   */
  readonly attemptMs?: number;
  /**
   * Caches the reply for this many milliseconds. A call with the same request, headers and
   * `address` gets the cached reply. Ignored if `filters` is set. Default: no caching.
   */
  readonly cacheMs?: number;
  /** Supplies the result if the call fails. It is not called if the caller aborted `signal`. */
  readonly fallback?: (error: StatusError) => Result | Promise<Result>;
}

/** The metadata of a value that a client publishes. */
export interface PublishOptions {
  /** Metadata that is delivered with the message. */
  readonly headers?: Headers;
}

/** Makes calls and publishes messages. Failures are StatusErrors. */
export interface Client {
  /**
   * Makes a call that has a single reply. `request` is a message, or an async iterable of messages.
   */
  call(endpoint: Endpoint, request: unknown, options?: CallOptions): Promise<unknown>;
  /**
   * Makes a call with a stream of replies. The call starts when iteration starts, and leaving the
   * loop cancels it.
   */
  stream(endpoint: Endpoint, request: unknown, options?: StreamOptions): AsyncIterable<unknown>;
  /** Publishes a value. Resolves when the broker has accepted it. */
  publish<Value>(
    topic: string | Topic<Value>,
    value: Value,
    options?: PublishOptions,
  ): Promise<void>;
  /** Closes the client's connections. Its registry and broker stay open. */
  close(): Promise<void>;
}

/** The parameters of a client method. The request is optional if its type allows undefined. */
export type CallArguments<Sent, Options> = undefined extends Sent
  ? [request?: Sent, options?: Options]
  : [request: Sent, options?: Options];

/** The function type that calls an endpoint. */
export type ClientMethod<Types extends EndpointTypes> = Types["kind"] extends "unary"
  ? (
      ...call: CallArguments<Types["sent"], CallOptions<Types["result"]>>
    ) => Promise<Types["result"]>
  : Types["kind"] extends "client-stream"
    ? (
        requests: AsyncIterable<Types["sent"]>,
        options?: CallOptions<Types["result"]>,
      ) => Promise<Types["result"]>
    : Types["kind"] extends "server-stream"
      ? (...call: CallArguments<Types["sent"], StreamOptions>) => AsyncIterable<Types["result"]>
      : (
          requests: AsyncIterable<Types["sent"]>,
          options?: StreamOptions,
        ) => AsyncIterable<Types["result"]>;

/** One function for each endpoint of a contract. */
export type ClientMethods<Types extends TypesByEndpoint> = {
  readonly [Name in keyof Types]: ClientMethod<Types[Name]>;
};

/**
 * Returns the endpoints of `contract` as functions that use `client`. The caller remains
 * responsible for closing `client`.
 */
export function methodsOf<Types extends TypesByEndpoint>(
  contract: Contract<Types>,
  client: Client,
): ClientMethods<Types> {
  const methods: Record<string, unknown> = {};
  for (const [key, endpoint] of Object.entries<Endpoint>(contract.endpoints)) {
    methods[key] = repliesAreStreamed(endpoint.kind)
      ? (request: unknown, options?: StreamOptions) => client.stream(endpoint, request, options)
      : (request: unknown, options?: CallOptions) => client.call(endpoint, request, options);
  }
  return methods as ClientMethods<Types>;
}
