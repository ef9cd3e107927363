// What makes calls. Programs use a contract's endpoints as functions (`createClient`); tools that learn of a service while they run
// use the Client itself.

import type { StatusError } from "../../base/status.ts";
import { repliesAreStreamed } from "../call/call.ts";
import type { Contract, Endpoint, EndpointTypes, TypesByEndpoint } from "../contract/contract.ts";
import type { Topic } from "../contract/topic.ts";
import type { SelectOptions } from "../selector/selector.ts";
import type { Headers } from "../transport/transport.ts";

export interface StreamOptions {
  /** Cancels the call, at the server too. */
  readonly signal?: AbortSignal;
  /** In total, whatever is tried in it; never more than the call has left that this one is part of. */
  readonly timeoutMs?: number;
  readonly headers?: Headers;
  /** "host:port" of the one instance to ask. It is reached as the registry says, or else by the first of the client's `transports`. */
  readonly address?: string;
  /** With a selector by hash: calls with the same key go to the same node. */
  readonly key?: string;
  readonly filters?: SelectOptions["filters"];
  /** Overrides the contract's word: whether it may be tried again when it is not known if it was done. */
  readonly idempotent?: boolean;
}

export interface CallOptions<Result = unknown> extends StreamOptions {
  /** For each attempt: an instance that hangs is given up, and an idempotent call goes to another one. Default: the time of the call. */
  readonly attemptMs?: number;
  /** An equal request with equal headers, to the same `address`, gets the same reply for so long, without a call. Not with `filters`. */
  readonly cacheMs?: number;
  /** Answers instead when the call has failed. Not asked when the caller has given up. */
  readonly fallback?: (error: StatusError) => Result | Promise<Result>;
}

export interface PublishOptions {
  readonly headers?: Headers;
}

/** Failures are StatusErrors. */
export interface Client {
  /** One reply, for a message or for an async iterable of them. */
  call(endpoint: Endpoint, request: unknown, options?: CallOptions): Promise<unknown>;
  /** Many replies. The call begins with the loop, and leaving the loop cancels it. */
  stream(endpoint: Endpoint, request: unknown, options?: StreamOptions): AsyncIterable<unknown>;
  /** Resolves when the broker has it. */
  publish<Value>(
    topic: string | Topic<Value>,
    value: Value,
    options?: PublishOptions,
  ): Promise<void>;
  close(): Promise<void>;
}

export type CallArguments<Sent, Options> = undefined extends Sent
  ? [request?: Sent, options?: Options]
  : [request: Sent, options?: Options];

/** An endpoint as a function. */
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

export type ClientMethods<Types extends TypesByEndpoint> = {
  readonly [Name in keyof Types]: ClientMethod<Types[Name]>;
};

/** The endpoints of `contract` as functions that call by `client`, which stays the caller's to close. */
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
