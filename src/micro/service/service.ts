// A Service combines handlers with a server, and manages their startup and shutdown.

import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { insteadOf, Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { untilSignal } from "../../io/runtime/until-signal.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import type { Call } from "../call/call.ts";
import { ComponentRules, registryKind } from "../component-rules.ts";
import type { Contract, Topic, TypesByEndpoint } from "../contract/contract.ts";
import { waitForServices } from "../registry/wait-for-services.ts";
import { checkHandlers, type Handlers } from "../server/handler-table.ts";
import { NetworkServer, type NetworkServerOptions } from "../server/network-server.ts";
import type { Server, SubscriberOptions } from "../server/server.ts";
import { openStatusPages, type StatusPages, type StatusPagesOptions } from "./status-pages.ts";

/** A hook in the startup or shutdown of a `Service`, which waits for it to finish. */
export type ServiceStep = () => void | Promise<void>;

/** Adds dependencies, lifecycle hooks and status endpoints to the options of a server. */
export interface ServiceOptions extends NetworkServerOptions {
  /**
   * Services that must be in the `registry` before this one starts. Services that depend on each
   * other never start.
   */
  readonly dependsOn?: readonly (string | Contract)[];
  /**
   * Maximum time to wait for `dependsOn` before the start fails, in milliseconds. Default 60,000.
   */
  readonly dependsOnTimeoutMs?: number;
  /**
   * Runs before the service listens and registers. Use it to open the resources that handlers need.
   */
  readonly beforeStart?: ServiceStep;
  /**
   * Runs once the service listens and is registered. If it fails, the service stops and `start`
   * rejects.
   */
  readonly afterStart?: ServiceStep;
  /** Runs when stopping begins, while the service is still registered. */
  readonly beforeStop?: ServiceStep;
  /**
   * Runs after the last call has ended, and also after a failed start. Use it to close what
   * `beforeStart` opened.
   */
  readonly afterStop?: ServiceStep;
  /** Serves /health and /metrics on a separate address. Default: disabled. */
  readonly pages?: StatusPagesOptions;
  /** A server to use instead of a NetworkServer, such as a LocalServer. */
  readonly server?: Server;
}

const rules = new ComponentRules<ServiceOptions>(
  "a service",
  {
    registry: registryKind,
    transport: Kind.object,
    codecs: Kind.object,
    broker: Kind.object,
    address: Kind.text,
    advertise: Kind.text,
    listen: Kind.object,
    id: Kind.text,
    version: Kind.either(Kind.text, Kind.number),
    metadata: Kind.object,
    propagateMs: Kind.timeout,
    drainMs: Kind.timeout,
    clock: Kind.object,
    log: Kind.object,
    debug: Kind.object,
    middleware: Kind.listOf(Kind.function),
    checkReplies: Kind.boolean,
    callsMax: Kind.number,
    check: Kind.function,
    checkMs: Kind.timeout,
    checkTimeoutMs: Kind.timeout,
    ttlMs: Kind.timeout,
    dependsOn: Kind.listOf(Kind.either(Kind.text, Kind.object)),
    dependsOnTimeoutMs: Kind.timeout,
    beforeStart: Kind.function,
    afterStart: Kind.function,
    beforeStop: Kind.function,
    afterStop: Kind.function,
    pages: Kind.object,
    server: Kind.object,
  },
  { tls: insteadOf("listen", "use listen: { tls }"), middlewares: insteadOf("middleware") },
);

/**
 * Serves a contract.
 *
 * ```ts
 * const hello = ({ name }) => ({ text: `Hello ${name}` });
 * const service = new Service(greeter, { hello }, { registry });
 * await service.run();
 * ```
 */
export class Service<Types extends TypesByEndpoint> {
  #options: ServiceOptions;
  /** Steps that add the handlers and subscribers to the server, once `start` has created it. */
  readonly #setupSteps: ((server: Server) => void)[] = [];
  #server: Server | undefined;
  #pages: StatusPages | undefined;
  #state: "new" | "started" | "stopped" = "new";
  readonly #stopRequest = new AbortController();
  #isWaiting = false;
  #hasStarted = false;
  #hasAbandonedStart = false;
  #stopping: Promise<void> | undefined;
  /** The startup in progress, from `beforeStart` until the service is registered. */
  #opening: Promise<void> | undefined;

  /** Throws a TypeError if a handler is missing or not a function. */
  constructor(contract: Contract<Types>, handlers: Handlers<Types>, options: ServiceOptions = {}) {
    this.#options = rules.read(options);
    this.handle(contract, handlers);
  }

  /**
   * Merges `options` into the current options, for a service that is defined in one place and
   * configured in another. Call it before `start`.
   */
  init(options: ServiceOptions): this {
    this.#checkNew();
    this.#options = { ...this.#options, ...rules.read(options) };
    return this;
  }

  /**
   * Serves an additional contract. Throws a TypeError if a handler is missing or not a function.
   */
  handle<More extends TypesByEndpoint>(contract: Contract<More>, handlers: Handlers<More>): this {
    this.#checkNew();
    checkHandlers(contract, handlers);
    this.#setupSteps.push((server) => server.handle(contract, handlers));
    return this;
  }

  /** Subscribes to a topic of the broker. */
  subscribe<Value>(
    topic: string | Topic<Value>,
    handler: (value: Value, call: Call) => void | Promise<void>,
    options?: SubscriberOptions,
  ): this {
    this.#checkNew();
    this.#setupSteps.push((server) => server.subscribe(topic, handler, options));
    return this;
  }

  /** The service's "host:port", or "" while it is not running. */
  get address(): string {
    return this.#server?.address ?? "";
  }

  /** The address of /health and /metrics, or "" if they are disabled. */
  get pagesAddress(): string {
    return this.#pages?.address ?? "";
  }

  /**
   * Starts the service. Resolves when callers can discover it, or when it is stopped first. A
   * failed start is rolled back.
   */
  async start(): Promise<void> {
    this.#checkNew();
    this.#state = "started";
    const { server, afterStart } = this.#options;
    this.#server = server ?? new NetworkServer(this.#options);
    try {
      for (const setUp of this.#setupSteps) setUp(this.#server);
      if (this.#options.dependsOn?.length) await this.#waitForDependencies(this.#options.dependsOn);
      this.#opening = this.#open(this.#server);
      await this.#opening;
      if (this.#stopping === undefined) await afterStart?.();
    } catch (error) {
      await this.stop().catch((failure: unknown) => {
        this.#log.error("cannot clean up after a failed start", { error: failure });
      });
      throw error;
    }
  }

  /**
   * Deregisters, waits for clients to notice, and drains in-flight calls for at most `drainMs`.
   * Repeated calls return the same promise.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /** Calls `stop` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /**
   * Starts the service and runs it until SIGTERM, SIGINT, `signal` or `stop`. A second SIGTERM or
   * SIGINT exits the process immediately.
   */
  async run(
    options: {
      /** Stops the service when it aborts, as SIGTERM does. */
      readonly signal?: AbortSignal;
    } = {},
  ): Promise<void> {
    // Listen before starting, so that a signal during startup takes effect afterwards.
    const stopSignal = untilSignal(this.#stopRequest.signal, options.signal);
    void stopSignal.then(() => this.#stopRequest.abort());
    try {
      await this.start();
    } catch (error) {
      this.#stopRequest.abort();
      const wasEnded = error instanceof StatusError && error.code === Status.CANCELLED;
      if (wasEnded && this.#isWaiting) return;
      throw error;
    }
    this.#log.info("stopping", { signal: await stopSignal });
    await this.stop();
  }

  get #log(): Logger {
    const { log, debug } = this.#options;
    return (log ?? debug?.log ?? warningLog(systemClock)).named("service");
  }

  async #open(server: Server): Promise<void> {
    const { pages, beforeStart } = this.#options;
    await beforeStart?.();
    if (this.#stopping !== undefined) return;
    if (pages !== undefined) this.#pages = await openStatusPages(pages, server, this.#log);
    await server.start();
    this.#hasStarted = true;
    // `stop` timed out waiting for this startup, so clean up here.
    if (this.#hasAbandonedStart) await Promise.all([server.stop(), this.#pages?.close()]);
  }

  async #waitForDependencies(services: readonly (string | Contract)[]): Promise<void> {
    const { registry, dependsOnTimeoutMs: timeoutMs, clock } = this.#options;
    this.#isWaiting = true;
    if (registry === undefined)
      throw new TypeError("A service with dependsOn needs a registry: pass { registry }");
    const { signal } = this.#stopRequest;
    await waitForServices(registry, services, { timeoutMs, signal, clock, log: this.#log });
    this.#isWaiting = false;
  }

  async #stop(): Promise<void> {
    const { beforeStop, afterStop, drainMs = 5_000, clock = systemClock } = this.#options;
    const hasBegunStart = this.#state === "started" && !this.#isWaiting;
    this.#stopRequest.abort();
    this.#state = "stopped";
    if (this.#opening !== undefined && !this.#hasStarted) {
      // Wait for the startup in progress, so that its resources can be closed. `start` reports its
      // own failure.
      await waitAtMost(clock, drainMs, Promise.allSettled([this.#opening]));
      this.#hasAbandonedStart = true;
    }
    const steps: (ServiceStep | undefined)[] = [
      this.#hasStarted ? beforeStop : undefined,
      () => this.#server?.stop(),
      () => this.#pages?.close(),
      hasBegunStart ? afterStop : undefined,
    ];
    const failures: unknown[] = [];
    // Run every step, even if an earlier one fails.
    for (const step of steps) {
      try {
        await step?.();
      } catch (error) {
        failures.push(error);
      }
    }
    for (const error of failures.slice(1)) this.#log.error("cannot stop cleanly", { error });
    if (failures.length > 0) throw failures[0];
  }

  #checkNew(): void {
    if (this.#state === "new") return;
    throw new TypeError(`The service has already been ${this.#state}: create a new one`);
  }
}
