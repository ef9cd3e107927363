// The handlers of a server by service and endpoint, and everything between a message that has been read and the reply:
// the bound on calls under way, the check against the contract, middleware, the handler, and what its exceptions mean.

import { Stream } from "node:stream";
import type { Logger } from "../../base/log/logger.ts";
import { Status, StatusError, statusName } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { HandlerErrors } from "../../rpc/grpc/server/handler-errors.ts";
import { type Call, repliesAreStreamed, requestsAreStreamed, runWithin } from "../call/call.ts";
import { abortReason } from "../call/call-time.ts";
import { iterateHere, iterateWithin, mapEach, untilAborted } from "../call/message-streams.ts";
import { type Middleware, runThrough, untilEnded } from "../call/middleware.ts";
import { checkMessage } from "../contract/check-message.ts";
import { checkReceived } from "../contract/check-received.ts";
import type { Contract, Endpoint, EndpointTypes, TypesByEndpoint } from "../contract/contract.ts";
import { asBegun } from "../transport/calls/call-error.ts";
import type { Headers } from "../transport/transport.ts";
import { meaningOf } from "./own-faults.ts";

export interface ServerOptions {
  /** Around every handler and subscriber; the first is the outermost. */
  readonly middleware?: readonly Middleware[];
  /**
   * Replies go through their schema before they leave: what it does not name stays here, and a wrong one is an error in this log. Needs
   * schemas that take what they give, since the client checks as well. Default false.
   */
  readonly checkReplies?: boolean;
  /** Calls under way at a time; more are refused with UNAVAILABLE. Default 10,000. */
  readonly callsMax?: number;
}

/** What a handler gives for one reply, at once or later. */
export type HandlerResult<Reply> = undefined extends Reply
  ? // biome-ignore lint/suspicious/noConfusingVoidType: a handler that returns nothing has this type
    Reply | void | Promise<Reply | void>
  : Reply | Promise<Reply>;

/** Gets the message, or an async iterable of them; returns the reply, or an async iterable (a generator). */
export type Handler<Types extends EndpointTypes> = (
  request: Types["kind"] extends "client-stream" | "bidi"
    ? AsyncIterable<Types["received"]>
    : Types["received"],
  call: Call,
) => Types["kind"] extends "server-stream" | "bidi"
  ? AsyncIterable<Types["returned"]>
  : HandlerResult<Types["returned"]>;

export type Handlers<Types extends TypesByEndpoint> = {
  readonly [Name in keyof Types]: Handler<Types[Name]>;
};

type AnyHandler = (request: unknown, call: Call) => unknown;

export interface Served {
  readonly endpoint: Endpoint;
  readonly handler: AnyHandler;
}

/** What came with a request. */
export interface IncomingCall {
  readonly headers: Headers;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly peer: string;
}

export interface HandlerTableDependencies {
  readonly clock?: Clock;
  /** Default: what handlers throw is a process warning. */
  readonly log?: Logger | undefined;
}

/** Throws a TypeError that names the first handler which is missing or no function: JavaScript has no types that say so. */
export function checkHandlers<Types extends TypesByEndpoint>(
  { name, endpoints }: Contract<Types>,
  handlers: Handlers<Types>,
): void {
  const given: Readonly<Record<string, unknown>> = handlers ?? {};
  for (const key of Object.keys(endpoints)) {
    const handler = given[key];
    if (typeof handler === "function") continue;
    const what = handler === undefined ? "has no handler" : "has a handler that is no function";
    throw new TypeError(`The endpoint ${name}/${key} ${what}: give { ${key}: (request) => reply }`);
  }
}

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

  get isFull(): boolean {
    return this.#running >= this.#maxCalls;
  }

  get contracts(): readonly Contract[] {
    return this.#contracts;
  }

  /** Throws a TypeError when the service is there already, or a handler is missing or no function. */
  add<Types extends TypesByEndpoint>(contract: Contract<Types>, handlers: Handlers<Types>): void {
    checkHandlers(contract, handlers);
    if (this.#services.has(contract.name)) {
      throw new TypeError(`The service ${contract.name} is served already`);
    }
    const served = new Map<string, Served>();
    for (const [key, endpoint] of Object.entries<Endpoint>(contract.endpoints)) {
      const handler = handlers[key] as AnyHandler;
      served.set(endpoint.name, { endpoint, handler: handler.bind(handlers) });
    }
    this.#services.set(contract.name, served);
    this.#contracts.push(contract);
  }

  find(service: string, endpoint: string): Served | undefined {
    return this.#services.get(service)?.get(endpoint);
  }

  /**
   * Resolves to the reply, or to an async iterable of them that has to be read to its end or left. Everything that is thrown is a
   * StatusError.
   */
  async run(
    served: Served,
    incoming: IncomingCall,
    request: unknown,
  ): Promise<{ readonly reply: unknown; readonly headers: Headers }> {
    if (this.#running >= this.#maxCalls) {
      const text = `The server has ${this.#maxCalls} calls under way: try again later`;
      throw new StatusError(Status.UNAVAILABLE, text);
    }
    const { endpoint } = served;
    const call = this.#callOf(endpoint, incoming, request);
    const work = () => runThrough(this.#middleware, call, () => this.#handle(served, call));
    this.#running++;
    try {
      const reply = await runWithin(call, () =>
        untilEnded(call, work, () => {
          this.#running--;
        }),
      );
      if (reply === undefined && endpoint.response) await this.#tellOfNoReply(endpoint);
      if (!repliesAreStreamed(endpoint.kind)) return { reply, headers: call.replyHeaders };
      const messages = iterateWithin(call, reply as AsyncIterable<unknown>);
      return { reply: this.#guard(call, messages), headers: call.replyHeaders };
    } catch (error) {
      throw this.#toStatusError(call, error);
    }
  }

  /** For a reply that can not be written, which is no fault of the caller: says so here, and returns what the caller gets. */
  unsendable({ endpoint }: Served, error: unknown): StatusError {
    this.#tell(endpoint.service, endpoint.name, error);
    const text = `The reply of ${endpoint.service}/${endpoint.name} can not be written`;
    return new StatusError(Status.INTERNAL, text, { cause: error });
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
      // Nobody has said what it is.
      if (endpoint.request === undefined && endpoint.requestType === undefined) return undefined;
      const what = `The request to ${name} is not valid`;
      return checkReceived(endpoint.request, message, Status.INVALID_ARGUMENT, what);
    };
    const write = (message: unknown) => {
      if (message instanceof StatusError) {
        throw new TypeError(`The handler gave an error as its reply; throw it: ${message.message}`);
      }
      // What a short function happens to return is not meant for callers.
      if (endpoint.response === undefined && endpoint.responseType === undefined) return undefined;
      if (message instanceof Stream) {
        throw new TypeError(
          'The handler gave a stream as one reply: read it, or say stream: "response"',
        );
      }
      if (!this.#checksReplies) return message;
      const what = `The reply of ${name} breaks the contract`;
      return checkMessage(endpoint.response, message, Status.INTERNAL, what).catch(
        (error: unknown) => {
          if (error instanceof StatusError) this.#tell(endpoint.service, endpoint.name, error);
          throw error;
        },
      );
    };
    const request = requestsAreStreamed(endpoint.kind)
      ? mapEach(call.request as AsyncIterable<unknown>, read)
      : await read(call.request);
    // Nobody waits any more: no work is begun for them.
    if (call.signal.aborted) throw abortReason(call.signal);
    const reply = await handler(request, call);
    if (!repliesAreStreamed(endpoint.kind)) return write(reply);
    // What middleware has entered for the handler is there for all that it yields.
    const messages = iterateHere(reply as AsyncIterable<unknown>);
    return mapEach(untilAborted(messages, call.signal), write);
  }

  /** The most common wrong reply, and one that costs nothing to find. The caller's own check refuses it. */
  async #tellOfNoReply({ service, name, response }: Endpoint): Promise<void> {
    const what = "There is no reply; is a return missing in the handler or a middleware?";
    await checkMessage(response, undefined, Status.INTERNAL, what).catch((error: unknown) =>
      this.#tell(service, name, error, ""),
    );
  }

  async *#guard(call: Call, messages: AsyncIterable<unknown>): AsyncGenerator<unknown> {
    try {
      yield* messages;
    } catch (error) {
      throw this.#toStatusError(call, error);
    }
  }

  /** What is not meant for callers is logged and stays here. */
  #toStatusError(call: Call, error: unknown): StatusError {
    if (error instanceof StatusError && error.code !== Status.OK && statusName(error.code)) {
      const meaning = meaningOf(error, call.signal.aborted);
      if (meaning === "missing") {
        this.#tell(call.service, call.endpoint, error, "unavailable");
        return new StatusError(Status.UNAVAILABLE, error.message, { cause: error });
      }
      if (meaning === "fault") this.#tell(call.service, call.endpoint, error, error.message);
      if (meaning !== "mistake") return asBegun(error);
    }
    // What a handler waited for with the call's signal ends so when the caller gives up.
    const isAbort = error instanceof Error && error.name === "AbortError";
    if (isAbort && call.signal.aborted) return abortReason(call.signal);
    this.#tell(call.service, call.endpoint, error);
    return new StatusError(Status.INTERNAL, "internal error", { cause: error });
  }

  #tell(service: string, endpoint: string, error: unknown, told?: string): void {
    const stack = error instanceof Error ? error.stack : undefined;
    if (this.#log) this.#log.error("a handler failed", { service, endpoint, error, stack });
    else this.#unlogged.report(error, { path: `/${service}/${endpoint}` }, told);
  }
}
