// A Client that calls services in the same process.

import { inOwnContext } from "../../base/async/call-context.ts";
import type { Broker } from "../broker/broker.ts";
import { publishTo } from "../broker/typed-messages.ts";
import { type Call, requestsAreStreamed } from "../call/call.ts";
import { mapEach } from "../call/message-streams.ts";
import { callRules, publishRules } from "../client/call-rules.ts";
import type {
  CallOptions,
  Client,
  ClientMethods,
  PublishOptions,
  StreamOptions,
} from "../client/client.ts";
import { methodsOf } from "../client/client.ts";
import { OutgoingCalls, type OutgoingOptions } from "../client/outgoing-calls.ts";
import type { ProtoType } from "../codec/codec.ts";
import { standardCodecs } from "../codec/codecs.ts";
import type { Contract, Endpoint, Topic, TypesByEndpoint } from "../contract/contract.ts";
import { type Handlers, HandlerTable, type ServerOptions } from "../server/handler-table.ts";
import { LocalServices } from "./local-services.ts";

/** Connects a `LocalClient` to the servers in its process. */
export interface LocalClientOptions extends OutgoingOptions {
  /** The table that the local clients and servers share. */
  readonly services: LocalServices;
  /** The broker that `publish` uses. Closing the client does not close it. */
  readonly broker?: Broker;
}

type Target = ReturnType<LocalServices["find"]>;

/** A client that calls services in the same process. */
export class LocalClient implements Client {
  readonly #services: LocalServices;
  readonly #broker: Broker | undefined;
  readonly #calls: OutgoingCalls;

  constructor(options: LocalClientOptions) {
    this.#services = options.services;
    this.#broker = options.broker;
    this.#calls = new OutgoingCalls(options);
  }

  async call(endpoint: Endpoint, request: unknown, options: CallOptions = {}): Promise<unknown> {
    return this.#calls.call(endpoint, request, callRules.read(options), async (call) => {
      const target = this.#services.find(endpoint.service, endpoint.name);
      return roundTripReply(target, endpoint, await this.#run(target, endpoint, call));
    });
  }

  stream(
    endpoint: Endpoint,
    request: unknown,
    options: StreamOptions = {},
  ): AsyncIterable<unknown> {
    return this.#calls.stream(endpoint, request, callRules.read(options), (call) =>
      this.#stream(endpoint, call),
    );
  }

  publish<Value>(
    topic: string | Topic<Value>,
    value: Value,
    options: PublishOptions = {},
  ): Promise<void> {
    return publishTo(
      this.#broker,
      topic,
      value,
      this.#calls.headersFor(publishRules.read(options).headers),
    );
  }

  async close(): Promise<void> {}

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async *#stream(endpoint: Endpoint, call: Call): AsyncGenerator<unknown> {
    const target = this.#services.find(endpoint.service, endpoint.name);
    const replies = (await this.#run(target, endpoint, call)) as AsyncIterable<unknown>;
    yield* mapEach(replies, (reply) => roundTripReply(target, endpoint, reply));
  }

  async #run({ table, served }: Target, endpoint: Endpoint, call: Call): Promise<unknown> {
    const send = (message: unknown) => roundTrip(endpoint, message, endpoint.requestType);
    const request = requestsAreStreamed(endpoint.kind)
      ? mapEach(call.request as AsyncIterable<unknown>, send)
      : send(call.request);
    const { headers, signal } = call;
    const incoming = { headers, signal, timeoutMs: call.timeLeftMs(), peer: "local" };
    const running = inOwnContext(table.run, table, served, incoming, request);
    const { reply, headers: replyHeaders } = await running;
    Object.assign(call.replyHeaders, replyHeaders);
    return reply;
  }
}

function roundTripReply({ table, served }: Target, endpoint: Endpoint, reply: unknown): unknown {
  try {
    return roundTrip(endpoint, reply, endpoint.responseType);
  } catch (error) {
    throw table.unsendable(served, error);
  }
}

/** Round-trips a message through its codec, so that it arrives as it would over a network. */
function roundTrip(endpoint: Endpoint, message: unknown, type: ProtoType | undefined): unknown {
  const codec = standardCodecs.of(endpoint.contentType);
  return codec.decode(codec.encode(message, type), type);
}

/**
 * Creates a client that calls `handlers` directly, for tests. Validation, middleware, deadlines and
 * errors behave as they do over a network.
 *
 * ```ts
 * const greeter = createTestClient(greeterContract, {
 *   hello: ({ name }) => ({ text: `Hello ${name}` }),
 * });
 * expect(await greeter.hello({ name: "Ann" })).toEqual({ text: "Hello Ann" });
 * ```
 */
export function createTestClient<Types extends TypesByEndpoint>(
  contract: Contract<Types>,
  handlers: Handlers<Types>,
  options: ServerOptions = {},
): ClientMethods<Types> {
  const services = new LocalServices();
  const table = new HandlerTable(options);
  table.add(contract, handlers);
  services.add(table);
  return methodsOf(contract, new LocalClient({ services }));
}
