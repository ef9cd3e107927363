// The Server that listens on a transport and announces itself in a registry. To lose no calls, it
// stops in this order: deregister, wait for clients to notice, reject new calls, drain in-flight
// calls, and close.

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
import {
  type Contract,
  defineService,
  type Topic,
  type TypesByEndpoint,
} from "../contract/contract.ts";
import type { Debug } from "../debug/debug.ts";
import { debugContract } from "../debug/debug-contract.ts";
import type { Registry, ServiceRecord } from "../registry/registry.ts";
import { advertised } from "../transport/calls/address.ts";
import type { ListenOptions, Transport, TransportListener } from "../transport/transport.ts";
import { readListen, standardTransports } from "../transport/transport-rules.ts";
import { CallReceiver } from "./call-receiver.ts";
import { describeEndpoints } from "./describe-contract.ts";
import { type Handlers, HandlerTable, type ServerOptions } from "./handler-table.ts";
import { Registration, type RegistrationOptions } from "./registration.ts";
import type { Server, SubscriberOptions } from "./server.ts";
import { Subscribers } from "./subscribers.ts";

/** Controls where a server listens, what it registers and how it stops. */
export interface NetworkServerOptions extends ServerOptions, RegistrationOptions {
  /**
   * The registry to register in. Without one, callers need the server's address. Stopping the
   * server does not close it.
   */
  readonly registry?: Registry;
  /** The transport to listen on. Default: http. */
  readonly transport?: Transport;
  /** The codecs for requests and replies, by content type. Default: `standardCodecs`. */
  readonly codecs?: Codecs;
  /** The broker that `subscribe` uses. Stopping the server does not close it. */
  readonly broker?: Broker;
  /**
   * The address to listen on. Default "127.0.0.1:0", a free port that only this machine can reach.
   * Use "0.0.0.0:0" to accept remote callers.
   */
  readonly address?: string;
  /**
   * The "host" or "host:port" to register. Default: the listen address, with "0.0.0.0" replaced by
   * a reachable address.
   */
  readonly advertise?: string;
  /** The TLS settings and limits of a listener. */
  readonly listen?: ListenOptions;
  /**
   * The instance's id. If two instances share an id, the later one is listed. Default: the
   * service's name with a random suffix.
   */
  readonly id?: string;
  /** The version to register. Default "latest". */
  readonly version?: string;
  /** Labels to register for this instance, which `byLabel` matches. Default: none. */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * The delay between deregistering and rejecting new calls, which lets clients notice the change.
   * Default 500.
   */
  readonly propagateMs?: number;
  /** How long `stop` waits for in-flight calls, in milliseconds. Default 5,000. */
  readonly drainMs?: number;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** The logger. Default: the log of `debug`, or else process warnings for problems. */
  readonly log?: Logger;
  /**
   * Records recent calls and log lines, and serves them to any caller of the service. They may be
   * sensitive, so enable this only on a private service or with `requireAccount`. Default: none.
   */
  readonly debug?: Debug;
}

/**
 * Maximum time to wait for deregistration. If the registry is unresponsive, the entry is removed
 * later or expires.
 */
const deregisterTimeoutMs = 2_000;
/** Extra time for subscribers to finish after their signal aborts. */
const abortGraceMs = 500;

/** A server that listens on a transport and announces itself in a registry. */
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
    const userLog = options.log ?? debug?.log;
    const middleware = [...(debug ? [debug.middleware] : []), ...(options.middleware ?? [])];
    this.#options = options;
    this.#transport = options.transport ?? standardTransports()[0];
    this.#clock = clock;
    this.#log = (userLog ?? warningLog(clock, "warn")).named("service");
    const handlerLog = userLog && this.#log;
    this.#handlers = new HandlerTable({ ...options, middleware }, { clock, log: handlerLog });
    this.#subscribers = new Subscribers(broker, middleware, handlerLog);
    this.#registration = new Registration(options, {
      registry,
      clock,
      log: this.#log,
      onHealth: (isHealthy) => this.#setHealth(isHealthy),
    });
    this.#health.register({
      // The cast is safe because the health handlers use only the call's signal.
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
      // Deregister even if registration failed, because the registry keeps retrying in the
      // background.
      await this.#deregister();
      await this.#close(0);
      throw error;
    }
    this.#log.info("serving", { address: this.address });
  }

  async stop(): Promise<void> {
    if (this.#listener === undefined) return;
    const { registry, propagateMs = 500, drainMs = 5_000 } = this.#options;
    this.#health.shutdown();
    await this.#deregister();
    if (registry !== undefined) await delay(this.#clock, propagateMs);
    await this.#close(drainMs);
  }

  /** Calls `stop` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Deregisters, waiting at most `deregisterTimeoutMs` for the registry. */
  async #deregister(): Promise<void> {
    const left = this.#registration.stop().catch((error: unknown) => {
      this.#log.warn("cannot deregister; the registry entry will expire", { error });
    });
    await waitAtMost(this.#clock, deregisterTimeoutMs, left);
  }

  async #close(drainMs: number): Promise<void> {
    const listener = this.#listener;
    const subscribersStopped = this.#subscribers.stop();
    const subscribersDrained = waitAtMost(this.#clock, drainMs, subscribersStopped).then(() => {
      this.#subscribers.abort();
      return waitAtMost(this.#clock, abortGraceMs, subscribersStopped);
    });
    await Promise.all([listener?.close(drainMs), subscribersDrained]);
    this.#listener = undefined;
  }

  #setHealth(isHealthy: boolean): void {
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

/** Converts metadata values to strings, because remote registries store only strings. */
function asTexts(metadata: Readonly<Record<string, unknown>>): Record<string, string> {
  const entries = metadata instanceof Map ? [...metadata] : Object.entries(metadata);
  const defined = entries.filter(([, value]) => value !== undefined);
  return Object.fromEntries(defined.map(([name, value]) => [name, asText(value)]));
}

function asText(value: unknown): string {
  if (typeof value !== "object") return String(value);
  const json = toJson(value);
  // A date or URL serializes to a JSON string, so remove the quotes.
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}
