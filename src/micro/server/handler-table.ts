// A server's handlers by service and endpoint, and the pipeline from a decoded request to its
// reply: the concurrency limit, middleware, validation, the handler and error mapping.

import { Stream } from "node:stream";
import type { Logger } from "../../base/log/logger.ts";
import { checkMessage } from "../../base/options/check-message.ts";
import { Status, StatusError, statusName } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { HandlerErrors } from "../../rpc/grpc/server/handler-errors.ts";
import { type Call, repliesAreStreamed, requestsAreStreamed, runWithin } from "../call/call.ts";
import { abortReason } from "../call/call-deadline.ts";
import {
  bindToCurrentContext,
  iterateWithin,
  mapEach,
  untilAborted,
} from "../call/message-streams.ts";
import { type Middleware, runMiddleware, untilEnded } from "../call/middleware.ts";
import { checkOutgoing } from "../contract/check-outgoing.ts";
import { checkReceived } from "../contract/check-received.ts";
import type { Contract, Endpoint, EndpointTypes, TypesByEndpoint } from "../contract/contract.ts";
import { asPossiblyExecuted } from "../transport/calls/call-error.ts";
import type { Headers } from "../transport/transport.ts";
import { classifyHandlerError } from "./classify-handler-error.ts";

/** The options that network servers, local servers and test clients share. */
export interface ServerOptions {
  /** Middleware around every handler and subscriber, outermost first. */
  readonly middleware?: readonly Middleware[];
  /**
   * Whether to pass replies through their schema before sending them. Fields that the schema strips
   * are not sent, and an invalid reply is logged as an error. The caller receives the same
   * value with and without this option. Default false.
   */
  readonly checkReplies?: boolean;
  /**
   * Maximum number of in-flight calls. Further calls are rejected with UNAVAILABLE. The default is
   * 10,000, which is also the limit of every transport.
   */
  readonly callsMax?: number;
}

/** A handler's single reply, or a promise of it. */
export type HandlerResult<Reply> = undefined extends Reply
  ? // biome-ignore lint/suspicious/noConfusingVoidType: a handler that returns nothing has this type
    Reply | void | Promise<Reply | void>
  : Reply | Promise<Reply>;

/**
 * Handles an endpoint. It receives the request or an async iterable of requests, and returns the
 * reply or an async iterable of replies.
 */
export type Handler<Types extends EndpointTypes> = (
  request: Types["kind"] extends "client-stream" | "bidi"
    ? AsyncIterable<Types["received"]>
    : Types["received"],
  call: Call,
) => Types["kind"] extends "server-stream" | "bidi"
  ? AsyncIterable<Types["returned"]>
  : HandlerResult<Types["returned"]>;

/** One handler for each endpoint of a contract. */
export type Handlers<Types extends TypesByEndpoint> = {
  readonly [Name in keyof Types]: Handler<Types[Name]>;
};

/** A handler whose message types are not known at compile time. */
type AnyHandler = (request: unknown, call: Call) => unknown;

/** An endpoint together with its handler. */
export interface Served {
  /** The endpoint's description from its contract. */
  readonly endpoint: Endpoint;
  /** The application's function that answers the calls. */
  readonly handler: AnyHandler;
}

/** The metadata of an incoming request. */
export interface IncomingCall {
  /** The request headers that the caller sent. */
  readonly headers: Headers;
  /** The caller's remaining time, or Infinity for no limit. */
  readonly timeoutMs: number;
  /** Aborts when the caller cancels or the deadline passes. */
  readonly signal: AbortSignal;
  /** The caller's address. */
  readonly peer: string;
}

/** The clock and logger of a `HandlerTable`. */
export interface HandlerTableDependencies {
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** The logger for handler errors. Default: they are emitted as process warnings. */
  readonly log?: Logger | undefined;
}

/**
 * Throws a TypeError that names the first handler that is missing or not a function. JavaScript
 * callers have no compiler to catch this.
 */
export function checkHandlers<Types extends TypesByEndpoint>(
  { name, endpoints }: Contract<Types>,
  handlers: Handlers<Types>,
): void {
  const byName: Readonly<Record<string, unknown>> = handlers ?? {};
  for (const key of Object.keys(endpoints)) {
    const handler = byName[key];
    if (typeof handler === "function") continue;
    const what = handler === undefined ? "has no handler" : "has a handler that is not a function";
    throw new TypeError(`The endpoint ${name}/${key} ${what}: pass { ${key}: (request) => reply }`);
  }
}

/** A server's handlers, with the middleware and validation around them. */
export class HandlerTable {
  readonly #services = new Map<string, Map<string, Served>>();
  readonly #contracts: Contract[] = [];
  readonly #middleware: readonly Middleware[];
  readonly #maxCalls: number;
  readonly #checksReplies: boolean;
  readonly #clock: Clock;
  readonly #log: Logger | undefined;
  readonly #unlogged: HandlerErrors;
  #running = 0;

  constructor(options: ServerOptions = {}, dependencies: HandlerTableDependencies = {}) {
    this.#middleware = options.middleware ?? [];
    this.#maxCalls = options.callsMax ?? 10_000;
    this.#checksReplies = options.checkReplies ?? false;
    this.#clock = dependencies.clock ?? systemClock;
    this.#log = dependencies.log;
    this.#unlogged = new HandlerErrors(this.#clock);
  }

  /** True while `callsMax` calls are in flight. */
  get isFull(): boolean {
    return this.#running >= this.#maxCalls;
  }

  /** The contracts of the services that have been added. */
  get contracts(): readonly Contract[] {
    return this.#contracts;
  }

  /**
   * Adds a service. Throws a TypeError if it was already added, or if a handler is missing or not a
   * function.
   */
  add<Types extends TypesByEndpoint>(contract: Contract<Types>, handlers: Handlers<Types>): void {
    checkHandlers(contract, handlers);
    if (this.#services.has(contract.name)) {
      throw new TypeError(`The service ${contract.name} is already being served`);
    }
    const served = new Map<string, Served>();
    for (const [key, endpoint] of Object.entries<Endpoint>(contract.endpoints)) {
      const handler = handlers[key] as AnyHandler;
      served.set(endpoint.name, { endpoint, handler: handler.bind(handlers) });
    }
    this.#services.set(contract.name, served);
    this.#contracts.push(contract);
  }

  /** Looks up a handler. Returns undefined if the service or the endpoint is unknown. */
  find(service: string, endpoint: string): Served | undefined {
    return this.#services.get(service)?.get(endpoint);
  }

  /**
   * Runs a call and resolves to its reply. The caller must consume or close a streamed reply. All
   * errors are StatusErrors.
   */
  async run(
    served: Served,
    incoming: IncomingCall,
    request: unknown,
  ): Promise<{
    /** The handler's result, which is an async iterable if replies are streamed. */
    readonly reply: unknown;
    /** The reply headers that the handler and the middleware have set. */
    readonly headers: Headers;
  }> {
    if (this.#running >= this.#maxCalls) {
      const text = `The server has reached its limit of ${this.#maxCalls} calls in flight: try again later`;
      throw new StatusError(Status.UNAVAILABLE, text);
    }
    const { endpoint } = served;
    const call = this.#callOf(endpoint, incoming, request);
    const work = () => runMiddleware(this.#middleware, call, () => this.#handle(served, call));
    this.#running++;
    try {
      const reply = await runWithin(call, () =>
        untilEnded(call, work, () => {
          this.#running--;
        }),
      );
      if (reply === undefined && endpoint.response) await this.#logMissingReply(endpoint);
      if (!repliesAreStreamed(endpoint.kind)) return { reply, headers: call.replyHeaders };
      const messages = iterateWithin(call, reply as AsyncIterable<unknown>);
      return { reply: this.#guard(call, messages), headers: call.replyHeaders };
    } catch (error) {
      throw this.#toStatusError(call, error);
    }
  }

  /**
   * Logs that a reply cannot be encoded, which is the server's fault, and returns the error for the
   * caller.
   */
  unsendable({ endpoint }: Served, error: unknown): StatusError {
    this.#logError(endpoint.service, endpoint.name, error);
    const text = `The reply of ${endpoint.service}/${endpoint.name} cannot be encoded`;
    return new StatusError(Status.INTERNAL, text, { cause: error });
  }

  /** Logs an unexpected exception of a codec, and returns the error for the caller. */
  undecodable({ endpoint }: Served, error: unknown): StatusError {
    if (error instanceof StatusError) return error;
    this.#logError(endpoint.service, endpoint.name, error);
    return new StatusError(Status.INTERNAL, "internal error", { cause: error });
  }

  #callOf(endpoint: Endpoint, incoming: IncomingCall, request: unknown): Call {
    const deadlineMs = this.#clock.now() + incoming.timeoutMs;
    return {
      side: "server",
      service: endpoint.service,
      endpoint: endpoint.name,
      kind: endpoint.kind,
      request,
      headers: { ...incoming.headers },
      replyHeaders: {},
      signal: incoming.signal,
      timeLeftMs: () => Math.max(0, deadlineMs - this.#clock.now()),
      peer: incoming.peer,
    };
  }

  async #handle({ endpoint, handler }: Served, call: Call): Promise<unknown> {
    const name = `${endpoint.service}/${endpoint.name}`;
    const read = (message: unknown) => {
      // The endpoint declares no request, so the handler gets none.
      if (endpoint.request === undefined && endpoint.requestType === undefined) return undefined;
      const what = `The request to ${name} is not valid`;
      return checkReceived(endpoint.request, message, Status.INVALID_ARGUMENT, what);
    };
    const write = (message: unknown) => {
      if (message instanceof StatusError) {
        throw new TypeError(
          `The handler returned an error as its reply; throw it: ${message.message}`,
        );
      }
      // The endpoint declares no response, so do not leak whatever an arrow function happens to
      // return.
      if (endpoint.response === undefined && endpoint.responseType === undefined) return undefined;
      if (message instanceof Stream) {
        throw new TypeError(
          'The handler returned a stream as one reply: read it first, or declare stream: "response"',
        );
      }
      if (!this.#checksReplies) return message;
      const what = `The reply of ${name} does not match the contract`;
      return checkOutgoing(endpoint.response, message, Status.INTERNAL, what).catch(
        (error: unknown) => {
          if (error instanceof StatusError) this.#logError(endpoint.service, endpoint.name, error);
          throw error;
        },
      );
    };
    const request = requestsAreStreamed(endpoint.kind)
      ? mapEach(call.request as AsyncIterable<unknown>, read)
      : await read(call.request);
    // Do not start work for a caller that has already given up.
    if (call.signal.aborted) throw abortReason(call.signal);
    const reply = await handler(request, call);
    if (!repliesAreStreamed(endpoint.kind)) return write(reply);
    // Run the handler's generator in the async context that middleware set up.
    const messages = bindToCurrentContext(reply as AsyncIterable<unknown>);
    // The caller is gone, but the conversion still logs the errors that need attention.
    const onLateError = (error: unknown) => void this.#toStatusError(call, error);
    return mapEach(untilAborted(messages, call.signal, onLateError), write);
  }

  /**
   * Logs a missing reply, which is the most common invalid reply and is free to detect. The
   * client's own validation rejects it.
   */
  async #logMissingReply({ service, name, response }: Endpoint): Promise<void> {
    const what = "There is no reply; is a return missing in the handler or a middleware?";
    await checkMessage(response, undefined, Status.INTERNAL, what).catch((error: unknown) =>
      this.#logError(service, name, error, ""),
    );
  }

  async *#guard(call: Call, messages: AsyncIterable<unknown>): AsyncGenerator<unknown> {
    try {
      yield* messages;
    } catch (error) {
      throw this.#toStatusError(call, error);
    }
  }

  /**
   * Converts a handler's error for the caller. Internal errors are logged, and their details are
   * not sent.
   */
  #toStatusError(call: Call, error: unknown): StatusError {
    if (error instanceof StatusError && error.code !== Status.OK && statusName(error.code)) {
      const errorClass = classifyHandlerError(error, call.signal.aborted);
      if (errorClass === "missing") {
        this.#logError(call.service, call.endpoint, error, "unavailable");
        return new StatusError(Status.UNAVAILABLE, error.message, { cause: error });
      }
      if (errorClass === "fault") this.#logError(call.service, call.endpoint, error, error.message);
      if (errorClass !== "mistake") return asPossiblyExecuted(error);
    }
    // An operation that used the call's signal throws AbortError when the caller gives up.
    const isAbort = error instanceof Error && error.name === "AbortError";
    if (isAbort && call.signal.aborted) return abortReason(call.signal);
    this.#logError(call.service, call.endpoint, error);
    return new StatusError(Status.INTERNAL, "internal error", { cause: error });
  }

  #logError(service: string, endpoint: string, error: unknown, callerMessage?: string): void {
    const stack = error instanceof Error ? error.stack : undefined;
    if (this.#log) this.#log.error("a handler failed", { service, endpoint, error, stack });
    else this.#unlogged.report(error, { path: `/${service}/${endpoint}` }, callerMessage);
  }
}
