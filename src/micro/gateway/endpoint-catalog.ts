// A local copy of all registered endpoints, kept current by a watch, so that the gateway can look
// them up synchronously.

import type { Logger } from "../../base/log/logger.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { endpointIn } from "../client/find-endpoint.ts";
import type { Endpoint } from "../contract/contract.ts";
import type { Registry, ServiceRecord } from "../registry/registry.ts";

/** Maximum number of services to track. Further services are not found. */
const maxServices = 10_000;
const retryMs = 1_000;

export class EndpointCatalog {
  readonly #registry: Registry;
  readonly #log: Logger;
  readonly #services = new Map<string, readonly ServiceRecord[]>();
  readonly #stopping = new AbortController();
  #following: Promise<void> = Promise.resolve();

  constructor(registry: Registry, log: Logger) {
    this.#registry = registry;
    this.#log = log;
  }

  /** Starts the watch and resolves when all currently registered services are loaded. */
  async start(): Promise<void> {
    const { signal } = this.#stopping;
    const events = this.#registry.watch({ signal });
    this.#following = this.#follow(events);
    const names = await this.#registry.listServices();
    await Promise.all(names.slice(0, maxServices).map((name) => this.#read(name)));
  }

  find(service: string, endpoint: string): Endpoint | undefined {
    return endpointIn(this.#services.get(service) ?? [], service, endpoint);
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#following;
  }

  async #follow(events: ReturnType<Registry["watch"]>): Promise<void> {
    try {
      for await (const { service } of events) await this.#readUntilDone(service.name);
    } catch (error) {
      this.#log.error("the registry watch failed and has stopped", { error });
    }
  }

  async #readUntilDone(name: string): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await this.#read(name);
        return;
      } catch (error) {
        this.#log.warn("cannot read a service, trying again", { service: name, error });
        await delay(systemClock, retryMs, signal);
      }
    }
  }

  async #read(name: string): Promise<void> {
    const records = await this.#registry.getService(name);
    if (records.length === 0) this.#services.delete(name);
    else if (this.#services.size < maxServices || this.#services.has(name)) {
      this.#services.set(name, records);
    }
  }
}
