// What answers calls and hears messages. Services are added before it starts.

import type { Call } from "../call/call.ts";
import type { Contract, TypesByEndpoint } from "../contract/contract.ts";
import type { Topic } from "../contract/topic.ts";
import type { Handlers } from "./handler-table.ts";

export interface SubscriberOptions {
  /** Subscribers that name the same queue share the messages. Default: each gets all. */
  readonly queue?: string;
  /** How many handlers run side by side. Default 1. */
  readonly handlersMax?: number;
}

export interface Server {
  /** Where it is reached; "" before it has started. */
  readonly address: string;
  /** It takes calls, its check passes, and it is not about to stop. */
  readonly isHealthy: boolean;
  /** Throws a TypeError when the service is there already, or a handler is missing or no function. */
  handle<Types extends TypesByEndpoint>(contract: Contract<Types>, handlers: Handlers<Types>): void;
  /** A message is acknowledged when the handler's promise resolves; where the broker keeps messages, it comes again after a failure. */
  subscribe<Value>(
    topic: string | Topic<Value>,
    handler: (value: Value, call: Call) => void | Promise<void>,
    options?: SubscriberOptions,
  ): void;
  /** Resolves when callers find it. */
  start(): Promise<void>;
  /** Resolves when nobody calls any more, and what was under way is done, or was cut off when its time was over. It is not started again. */
  stop(): Promise<void>;
}
