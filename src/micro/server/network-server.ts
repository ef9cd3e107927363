// The server that listens on a transport and is found by a registry. It stops in an order that loses no call: out of the registry, a
// moment for clients to hear of it, no new calls, time for those under way, closed.

import { randomBytes } from "node:crypto";
import { toJson } from "../../base/encoding/strict-json.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { delay, waitAtMost } from "../../io/time/delay.ts";
import { HealthService } from "../../rpc/grpc/server/health.ts";
import type { Broker } from "../broker/broker.ts";
import { topicOf } from "../broker/typed-messages.ts";
import type { Call } from "../call/call.ts";
import { type Codecs, standardCodecs } from "../codec/codecs.ts";
import { type Contract, defineService, type TypesByEndpoint } from "../contract/contract.ts";
import type { Topic } from "../contract/topic.ts";
import type { Debug } from "../debug/debug.ts";
import { debugContract } from "../debug/debug-contract.ts";
import type { Registry, ServiceRecord } from "../registry/registry.ts";
import { advertised } from "../transport/calls/address.ts";
import { standardTransports } from "../transport/standard-transports.ts";
import type { ListenOptions, Transport, TransportListener } from "../transport/transport.ts";
import { readListen } from "../transport/transport-rules.ts";
import { CallReceiver } from "./call-receiver.ts";
import { describeEndpoints } from "./describe-contract.ts";
import { type Handlers, HandlerTable, type ServerOptions } from "./handler-table.ts";
import { Registration, type RegistrationOptions } from "./registration.ts";
import type { Server, SubscriberOptions } from "./server.ts";
import { Subscribers } from "./subscribers.ts";

export interface NetworkServerOptions extends ServerOptions, RegistrationOptions {
  /** Where callers find it. Without one they need its address. It stays the caller's to close. */
  readonly registry?: Registry;
  /** What callers reach it by. Default: http. */
  readonly transport?: Transport;
  readonly codecs?: Codecs;
  /** For `subscribe`. It stays the caller's to close. */
  readonly broker?: Broker;
  /** Where it listens. Default "127.0.0.1:0": a free port, for this machine only. "0.0.0.0:0" is for others too. */
  readonly address?: string;
  /** What the registry tells: "host" or "host:port". Default: the address, with one that others reach where it is "0.0.0.0". */
  readonly advertise?: string;
  readonly listen?: ListenOptions;
  /** Of two instances with one id, the later one is listed. Default: the service's name and some random characters. */
  readonly id?: string;
  /** Default "latest". */
  readonly version?: string;
  readonly metadata?: Readonly<Record<string, string>>;
  /** Between leaving the registry and taking no more calls, for clients to hear of it. Default 500. */
  readonly propagateMs?: number;
  /** How long calls under way may go on at a stop. Default 5,000. */
  readonly drainMs?: number;
  readonly clock?: Clock;
  /** Default: that of `debug`; without one, what goes wrong is a process warning. */
  readonly log?: Logger;
  /**
   * Remembers calls and log lines, and answers who asks for them. All who may call the service may ask, and lines and names can say more than
   * is meant for them; so this is for a service that few reach, or one with `requireAccount`. Default: none.
   */
  readonly debug?: Debug;
}

/** For the registry to take this server out. One that does not answer forgets it by itself, or learns it a little later. */
const leaveMs = 2_000;
/** For subscribers that heed their signal, once their time is over. */
const lastWordMs = 500;

export class NetworkServer implements Server {
  readonly #options: NetworkServerOptions;
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #handlers: HandlerTable;
  readonly #subscribers: Subscribers;
  readonly #registration: Registration;
  readonly #health = new HealthService();
  readonly #contracts: Contract[] = [];
  #listener: TransportListener | undefined;

  constructor(options: NetworkServerOptions = {}) {
    const { broker, registry, debug, clock = systemClock } = options;
    const given = options.log ?? debug?.log;
    const middleware = [...(debug ? [debug.middleware] : []), ...(options.middleware ?? [])];
    this.#options = options;
    this.#transport = options.transport ?? standardTransports()[0];
    this.#clock = clock;
    this.#log = (given ?? warningLog(clock, "warn")).named("service");
    const handlerLog = given && this.#log;
    this.#handlers = new HandlerTable({ ...options, middleware }, { clock, log: handlerLog });
    this.#subscribers = new Subscribers(broker, middleware, handlerLog);
    this.#registration = new Registration(options, {
      registry,
      clock,
      log: this.#log,
      onHealth: (isHealthy) => this.#tellHealth(isHealthy),
    });
    this.#health.register({
      // Its handlers look at nothing of their call but the signal.
      addService: (definition, handlers) =>
        this.#handlers.add(defineService(definition), handlers as never),
    });
    if (debug === undefined) return;
    this.#handlers.add(debugContract, {
      stats: () => debug.stats(),
      trace: (request) => debug.trace(request),
      log: (request, call) => debug.readLog(request, call),
    });
  }

  get address(): string {
    return this.#listener === undefined
      ? ""
      : advertised(this.#listener.address, this.#options.advertise);
  }

  get isHealthy(): boolean {
    return this.#listener !== undefined && this.#health.getStatus("") === "SERVING";
  }

  handle<Types extends TypesByEndpoint>(
    contract: Contract<Types>,
    handlers: Handlers<Types>,
  ): void {
    this.#handlers.add(contract, handlers);
    this.#contracts.push(contract);
  }

  subscribe<Value>(
    topic: string | Topic<Value>,
    handler: (value: Value, call: Call) => void | Promise<void>,
    options: SubscriberOptions = {},
  ): void {
    this.#subscribers.add({ topic: topicOf(topic), handler, options });
  }

  async start(): Promise<void> {
    const { codecs = standardCodecs, address = "127.0.0.1:0", listen } = this.#options;
    const receiver = new CallReceiver(this.#handlers, codecs);
    this.#listener = await this.#transport.listen(address, receiver, readListen(listen));
    try {
      await this.#subscribers.start();
      await this.#registration.start(this.#contracts.map((contract) => this.#record(contract)));
    } catch (error) {
      // Also what could not be registered: the registry would go on trying.
      await this.#leaveRegistry();
      await this.#close(0);
      throw error;
    }
    this.#log.info("serving", { address: this.address });
  }

  async stop(): Promise<void> {
    if (this.#listener === undefined) return;
    const { registry, propagateMs = 500, drainMs = 5_000 } = this.#options;
    this.#health.shutdown();
    await this.#leaveRegistry();
    if (registry !== undefined) await delay(this.#clock, propagateMs);
    await this.#close(drainMs);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** A registry that does not answer holds nothing up for long. */
  async #leaveRegistry(): Promise<void> {
    const left = this.#registration.stop().catch((error: unknown) => {
      this.#log.warn("cannot leave the registry, its entry runs out by itself", { error });
    });
    await waitAtMost(this.#clock, leaveMs, left);
  }

  async #close(drainMs: number): Promise<void> {
    const listener = this.#listener;
    const heard = this.#subscribers.stop();
    const hearing = waitAtMost(this.#clock, drainMs, heard).then(() => {
      this.#subscribers.abort();
      return waitAtMost(this.#clock, lastWordMs, heard);
    });
    await Promise.all([listener?.close(drainMs), hearing]);
    this.#listener = undefined;
  }

  #tellHealth(isHealthy: boolean): void {
    const status = isHealthy ? "SERVING" : "NOT_SERVING";
    for (const name of ["", ...this.#contracts.map((contract) => contract.name)]) {
      this.#health.setStatus(name, status);
    }
  }

  #record(contract: Contract): ServiceRecord {
    const { version = "latest", metadata = {} } = this.#options;
    const id = this.#options.id ?? `${contract.name}-${randomBytes(6).toString("hex")}`;
    return {
      name: contract.name,
      version: String(version),
      metadata: {},
      endpoints: describeEndpoints(contract),
      nodes: [
        {
          id,
          address: this.address,
          metadata: { ...asTexts(metadata), transport: this.#transport.name },
        },
      ],
    };
  }
}

/** Registries on a network keep nothing but texts. */
function asTexts(metadata: Readonly<Record<string, unknown>>): Record<string, string> {
  const entries = metadata instanceof Map ? [...metadata] : Object.entries(metadata);
  const given = entries.filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => [name, asText(value)]));
}

function asText(value: unknown): string {
  if (typeof value !== "object") return String(value);
  const json = toJson(value);
  // A date or a URL.
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}
