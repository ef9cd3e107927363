// Keeps a server's services registered while it is healthy. A failed health check deregisters them,
// and a passing one registers them again. The registry itself keeps the registrations alive.

import type { Logger } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { RegisterOptions, Registry, ServiceRecord } from "../registry/registry.ts";

/** The health check that decides whether a server stays registered. */
export interface RegistrationOptions extends RegisterOptions {
  /**
   * The health check. If it returns false or rejects, the server is deregistered until the check
   * passes again.
   */
  readonly check?: () => boolean | Promise<boolean>;
  /** The instance's id. Another instance may use the same one. */
  readonly id?: string;
  /** Interval between health checks, in milliseconds. Default 5,000. */
  readonly checkMs?: number;
  /** A health check that takes longer than this fails. Default 30,000. */
  readonly checkTimeoutMs?: number;
}

export interface RegistrationDependencies {
  readonly registry: Registry | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onHealth: (isHealthy: boolean) => void;
}

export class Registration {
  readonly #options: RegistrationOptions;
  readonly #dependencies: RegistrationDependencies;
  #records: readonly ServiceRecord[] = [];
  #isHealthy = false;
  #isStopped = true;
  readonly #stopping = new AbortController();
  #timer: Timer | undefined;
  /** The chain of pending registry updates. */
  #pendingUpdates: Promise<void> = Promise.resolve();

  constructor(options: RegistrationOptions, dependencies: RegistrationDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Runs the first health check, and registers the services if it passes. */
  async start(records: readonly ServiceRecord[]): Promise<void> {
    this.#records = records;
    this.#isStopped = false;
    this.#isHealthy = await this.#check();
    if (this.#isStopped) return;
    this.#dependencies.onHealth(this.#isHealthy);
    if (this.#isHealthy) await this.#register();
    else this.#dependencies.log.warn("not registered yet because the health check failed");
    this.#schedule();
    if (this.#options.id !== undefined)
      for (const record of records) void this.#reregisterOnDelete(record);
  }

  /** Stops the health checks and deregisters the services. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopping.abort();
    this.#timer?.cancel();
    // Wait for pending registry updates, but not for the health check, which may hang.
    await this.#pendingUpdates;
    await this.#deregister();
  }

  /**
   * Registers again when this instance's entry is deleted. Instances with the same id share one
   * entry, so a later instance that leaves removes it for both.
   */
  async #reregisterOnDelete({ name: service }: ServiceRecord): Promise<void> {
    const { log, registry } = this.#dependencies;
    const warn = (error: unknown) => log.warn("cannot maintain the registry entry", { error });
    const registerAgain = async () => {
      if (this.#isHealthy && !this.#isStopped) await this.#register().catch(warn);
    };
    try {
      for await (const event of registry?.watch({ service, signal: this.#stopping.signal }) ?? []) {
        const isOurs = event.service.nodes.some(({ id }) => id === this.#options.id);
        if (isOurs && event.type === "delete")
          this.#pendingUpdates = this.#pendingUpdates.then(registerAgain);
      }
    } catch (error) {
      warn(error);
    }
  }

  #schedule(): void {
    if (this.#options.check === undefined || this.#isStopped) return;
    const { checkMs = 5_000 } = this.#options;
    this.#timer = this.#dependencies.clock.setTimer(
      checkMs,
      () => void this.#runCheck().finally(() => this.#schedule()),
      { unref: true },
    );
  }

  async #runCheck(): Promise<void> {
    const isHealthy = await this.#check();
    if (isHealthy === this.#isHealthy || this.#isStopped) return;
    this.#dependencies.onHealth(isHealthy);
    this.#pendingUpdates = this.#pendingUpdates.then(() => this.#updateRegistry(isHealthy));
    await this.#pendingUpdates;
  }

  async #updateRegistry(isHealthy: boolean): Promise<void> {
    const { log } = this.#dependencies;
    try {
      if (isHealthy) await this.#register();
      else await this.#deregister();
      this.#isHealthy = isHealthy;
      const what = isHealthy
        ? "the health check passed: registered again"
        : "the health check failed: deregistered";
      log.warn(what);
    } catch (error) {
      // The next check tries again.
      log.warn("cannot update the registry after a health check", { error, isHealthy });
    }
  }

  async #check(): Promise<boolean> {
    const { check, checkTimeoutMs = 30_000 } = this.#options;
    if (check === undefined) return true;
    let timer: Timer | undefined;
    const late = new Promise<never>((_, reject) => {
      const fail = () => reject(new Error(`no answer within ${checkTimeoutMs} ms`));
      timer = this.#dependencies.clock.setTimer(checkTimeoutMs, fail, { unref: true });
    });
    try {
      return (await Promise.race([check.call(this.#options), late])) ?? true;
    } catch (error) {
      this.#dependencies.log.warn("the health check failed", { error });
      return false;
    } finally {
      timer?.cancel();
    }
  }

  async #register(): Promise<void> {
    const { registry } = this.#dependencies;
    const { ttlMs } = this.#options;
    const options = ttlMs === undefined ? {} : { ttlMs };
    await Promise.all(this.#records.map((record) => registry?.register(record, options)));
  }

  async #deregister(): Promise<void> {
    const { registry } = this.#dependencies;
    await Promise.all(this.#records.map((record) => registry?.deregister(record)));
  }
}
