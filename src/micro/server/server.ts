// The Server interface, which handles calls and broker messages. Add all services before starting
// it.

import type { Call } from "../call/call.ts";
import type { Contract, Topic, TypesByEndpoint } from "../contract/contract.ts";
import type { Handlers } from "./handler-table.ts";

/** Controls how a server's subscriber shares and handles messages. */
export interface SubscriberOptions {
  /**
   * The queue group to join. Each message goes to one subscriber of the group. Default: this
   * subscriber receives every message.
   */
  readonly queue?: string;
  /** Maximum number of concurrent handlers. Default 1. */
  readonly handlersMax?: number;
}

/** Handles calls and broker messages. Add all services before starting it. */
export interface Server {
  /** The server's address, or "" before it has started. */
  readonly address: string;
  /** True if the server accepts calls, passes its health check and is not stopping. */
  readonly isHealthy: boolean;
  /**
   * Adds a service. Throws a TypeError if it was already added, or if a handler is missing or not a
   * function.
   */
  handle<Types extends TypesByEndpoint>(contract: Contract<Types>, handlers: Handlers<Types>): void;
  /**
   * Subscribes to a topic. A message is acknowledged when the handler resolves. If the handler
   * fails, a broker that stores messages redelivers it.
   */
  subscribe<Value>(
    topic: string | Topic<Value>,
    handler: (value: Value, call: Call) => void | Promise<void>,
    options?: SubscriberOptions,
  ): void;
  /** Starts the server. Resolves when callers can discover it. */
  start(): Promise<void>;
  /**
   * Stops the server. Resolves when in-flight calls have finished or the drain timeout has aborted
   * them. A stopped server cannot be restarted.
   */
  stop(): Promise<void>;
}
