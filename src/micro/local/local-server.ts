// A Server that LocalClients in the same process can call.

import type { Logger } from "../../base/log/logger.ts";
import type { Broker } from "../broker/broker.ts";
import { topicOf } from "../broker/typed-messages.ts";
import type { Call } from "../call/call.ts";
import type { Contract, Topic, TypesByEndpoint } from "../contract/contract.ts";
import { type Handlers, HandlerTable, type ServerOptions } from "../server/handler-table.ts";
import type { Server, SubscriberOptions } from "../server/server.ts";
import { Subscribers } from "../server/subscribers.ts";
import type { LocalServices } from "./local-services.ts";

/** Connects a `LocalServer` to the clients in its process. */
export interface LocalServerOptions extends ServerOptions {
  /** The table that the local clients and servers share. */
  readonly services: LocalServices;
  /** The broker that `subscribe` uses. Stopping the server does not close it. */
  readonly broker?: Broker;
  /** Receives the failures of handlers. By default, they become process warnings. */
  readonly log?: Logger;
}

/** A server for `LocalClient`s in the same process. */
export class LocalServer implements Server {
  readonly address = "local";
  readonly #services: LocalServices;
  readonly #handlers: HandlerTable;
  readonly #subscribers: Subscribers;
  #isServing = false;

  constructor(options: LocalServerOptions) {
    const { services, broker, middleware = [], log } = options;
    this.#services = services;
    this.#handlers = new HandlerTable(options, { log });
    this.#subscribers = new Subscribers(broker, middleware, log);
  }

  get isHealthy(): boolean {
    return this.#isServing;
  }

  handle<Types extends TypesByEndpoint>(
    contract: Contract<Types>,
    handlers: Handlers<Types>,
  ): void {
    this.#handlers.add(contract, handlers);
  }

  subscribe<Value>(
    topic: string | Topic<Value>,
    handler: (value: Value, call: Call) => void | Promise<void>,
    options: SubscriberOptions = {},
  ): void {
    this.#subscribers.add({ topic: topicOf(topic), handler, options });
  }

  async start(): Promise<void> {
    await this.#subscribers.start();
    this.#services.add(this.#handlers);
    this.#isServing = true;
  }

  async stop(): Promise<void> {
    this.#isServing = false;
    this.#services.delete(this.#handlers);
    await this.#subscribers.stop();
  }

  /** Calls `stop` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}
