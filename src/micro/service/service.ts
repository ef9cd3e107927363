// A service as a program: what it offers, where it listens and is found, and the order in which it starts and stops.

import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { insteadOf } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import type { Call } from "../call/call.ts";
import type { Contract, TypesByEndpoint } from "../contract/contract.ts";
import type { Topic } from "../contract/topic.ts";
import { aRegistry, PartRules } from "../part-rules.ts";
import { waitForServices } from "../registry/wait-for-services.ts";
import { checkHandlers, type Handlers } from "../server/handler-table.ts";
import { NetworkServer, type NetworkServerOptions } from "../server/network-server.ts";
import type { Server, SubscriberOptions } from "../server/server.ts";
import { openStatusPages, type StatusPages, type StatusPagesOptions } from "./status-pages.ts";
import { untilSignal } from "./until-signal.ts";

export type ServiceStep = () => void | Promise<void>;

export interface ServiceOptions extends NetworkServerOptions {
  /** Services that have to be in the `registry` before this one starts. Two that name each other never start. */
  readonly dependsOn?: readonly (string | Contract)[];
  /** After so long without them the start fails. Default 60,000. */
  readonly dependsOnTimeoutMs?: number;
  /** Opens what the handlers need; nobody finds the service yet. */
  readonly beforeStart?: ServiceStep;
  readonly afterStart?: ServiceStep;
  /** Callers still find the service. */
  readonly beforeStop?: ServiceStep;
  /** Closes what `beforeStart` opened: nobody calls any more. Also after a start that failed. */
  readonly afterStop?: ServiceStep;
  /** Pages for who looks after the service: /health and /metrics. Default: none. */
  readonly pages?: StatusPagesOptions;
  /** Instead of one on the network, for example a LocalServer. */
  readonly server?: Server;
}

const rules = new PartRules<ServiceOptions>(
  "a service",
  {
    registry: aRegistry,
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
  { tls: insteadOf("listen", "give listen: { tls }"), middlewares: insteadOf("middleware") },
);

/**
 * ```ts
 * const service = new Service(greeter, { hello: ({ name }) => ({ text: `Hello ${name}` }) }, { registry });
 * await service.run();
 * ```
 */
export class Service<Types extends TypesByEndpoint> {
  #options: ServiceOptions;
  /** Told to the server once there is one. */
  readonly #parts: ((server: Server) => void)[] = [];
  #server: Server | undefined;
  #pages: StatusPages | undefined;
  #state: "new" | "started" | "stopped" = "new";
  readonly #unwanted = new AbortController();
  #isWaiting = false;
  #hasStarted = false;
  #hasGivenUpStart = false;
  #stopping: Promise<void> | undefined;
  /** The start, from `beforeStart` until callers find the service. */
  #opening: Promise<void> | undefined;

  /** Throws a TypeError when a handler is missing or no function. */
  constructor(contract: Contract<Types>, handlers: Handlers<Types>, options: ServiceOptions = {}) {
    this.#options = rules.read(options);
    this.handle(contract, handlers);
  }

  /** Adds to the options, or replaces them: for a service that is written in one place and set up in another. Not after the start. */
  init(options: ServiceOptions): this {
    this.#checkNew();
    this.#options = { ...this.#options, ...rules.read(options) };
    return this;
  }

  /** Offers another contract from the same process. Throws a TypeError when a handler is missing or no function. */
  handle<More extends TypesByEndpoint>(contract: Contract<More>, handlers: Handlers<More>): this {
    this.#checkNew();
    checkHandlers(contract, handlers);
    this.#parts.push((server) => server.handle(contract, handlers));
    return this;
  }

  /** Hears a topic of the broker. */
  subscribe<Value>(
    topic: string | Topic<Value>,
    handler: (value: Value, call: Call) => void | Promise<void>,
    options?: SubscriberOptions,
  ): this {
    this.#checkNew();
    this.#parts.push((server) => server.subscribe(topic, handler, options));
    return this;
  }

  /** "host:port", "" while it does not run. */
  get address(): string {
    return this.#server?.address ?? "";
  }

  /** Where the status pages are, "" without them. */
  get pagesAddress(): string {
    return this.#pages?.address ?? "";
  }

  /** Resolves when callers find it, or it was stopped before. When that fails, what was begun is taken back. */
  async start(): Promise<void> {
    this.#checkNew();
    this.#state = "started";
    const { server, afterStart } = this.#options;
    this.#server = server ?? new NetworkServer(this.#options);
    try {
      for (const tell of this.#parts) tell(this.#server);
      if (this.#options.dependsOn?.length) await this.#waitForOthers(this.#options.dependsOn);
      this.#opening = this.#open(this.#server);
      await this.#opening;
      if (this.#stopping === undefined) await afterStart?.();
    } catch (error) {
      await this.stop().catch((failure: unknown) => {
        this.#log.error("cannot clean up after a start that failed", { error: failure });
      });
      throw error;
    }
  }

  /**
   * Leaves the registry, waits until clients know it, finishes the calls that are under way, for at most `drainMs`, and ends. Can be
   * called again, and resolves when all of it is done.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Starts, and stops at SIGTERM or SIGINT, when `signal` aborts, or with `stop`. A second signal ends the process at once. */
  async run(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    // Heard from now on: one that comes during the start counts after it.
    const ending = untilSignal(this.#unwanted.signal, options.signal);
    void ending.then(() => this.#unwanted.abort());
    try {
      await this.start();
    } catch (error) {
      this.#unwanted.abort();
      const wasEnded = error instanceof StatusError && error.code === Status.CANCELLED;
      if (wasEnded && this.#isWaiting) return;
      throw error;
    }
    this.#log.info("stopping", { signal: await ending });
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
    if (pages !== undefined) this.#pages = await openStatusPages(pages, server);
    await server.start();
    this.#hasStarted = true;
    // The stop may have been unable to wait for so long.
    if (this.#hasGivenUpStart) await Promise.all([server.stop(), this.#pages?.close()]);
  }

  async #waitForOthers(services: readonly (string | Contract)[]): Promise<void> {
    const { registry, dependsOnTimeoutMs: timeoutMs, clock } = this.#options;
    this.#isWaiting = true;
    if (registry === undefined)
      throw new TypeError("A service with dependsOn needs a registry to find the others in");
    const { signal } = this.#unwanted;
    await waitForServices(registry, services, { timeoutMs, signal, clock, log: this.#log });
    this.#isWaiting = false;
  }

  async #stop(): Promise<void> {
    const { beforeStop, afterStop, drainMs = 5_000, clock = systemClock } = this.#options;
    const wasBegun = this.#state === "started" && !this.#isWaiting;
    this.#unwanted.abort();
    this.#state = "stopped";
    if (this.#opening !== undefined && !this.#hasStarted) {
      // What is being opened can be closed only afterwards. A failure goes to who called `start`.
      await waitAtMost(clock, drainMs, Promise.allSettled([this.#opening]));
      this.#hasGivenUpStart = true;
    }
    const steps: (ServiceStep | undefined)[] = [
      this.#hasStarted ? beforeStop : undefined,
      () => this.#server?.stop(),
      () => this.#pages?.close(),
      wasBegun ? afterStop : undefined,
    ];
    const failures: unknown[] = [];
    // One that fails does not keep the others from being done.
    for (const step of steps) {
      try {
        await step?.();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }

  #checkNew(): void {
    if (this.#state === "new") return;
    throw new TypeError(`The service has been ${this.#state}: make a new one`);
  }
}
