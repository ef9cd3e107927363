// A caching registry that is cheap enough to query on every call. It keeps one watch per service in
// use and answers from memory. If the underlying registry is down, it serves stale records for a
// while, because the nodes are probably still running.

import { inRootContext } from "../../base/async/call-context.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { StatusError } from "../../base/status.ts";
import { ClosedError } from "../../client/errors.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import { CachedService } from "./cached-service.ts";
import type { WatchOptions } from "./event-hub.ts";
import { describeRegistry } from "./not-found.ts";
import type { RegisterOptions, Registry, RegistryEvent, ServiceRecord } from "./registry.ts";

/** Limits the age and the number of the records in a `CachedRegistry`. */
export interface CachedRegistryOptions {
  /**
   * How long cached records are served while the registry is unreachable, in milliseconds. Default
   * 600,000.
   */
  readonly staleMs?: number;
  /**
   * Maximum age of a record before it is read again, in milliseconds. With watches, a read happens
   * only after this long without any response, as a liveness check. Default 60,000.
   */
  readonly refreshMs?: number;
  /**
   * Maximum number of cached services. Services without nodes are evicted first, then the least
   * recently used. Default 1,000.
   */
  readonly servicesMax?: number;
}

/** The underlying registry, clock and logger of a `CachedRegistry`. */
export interface CachedRegistryDependencies {
  /** The registry whose records are cached. Closing the cache closes it too. */
  readonly registry: Registry;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives reports of background failures. By default, nothing is logged. */
  readonly log?: Logger;
}

/** Minimum interval between background reads of a service while the registry is down. */
const retryMs = 5_000;
const namesTtlMs = 1_000;

const rules = new ComponentRules<CachedRegistryOptions & CommonOptions>("a CachedRegistry", {
  staleMs: Kind.timeout,
  refreshMs: Kind.timeout,
  servicesMax: Kind.number,
  ...commonKinds,
});

/**
 * Wraps a registry with a cache that watches keep current.
 *
 * ```ts
 * const registry = new CachedRegistry(new PortalRegistry(client));
 * ```
 */
export class CachedRegistry implements Registry {
  readonly name: string;
  readonly address?: string;
  readonly isLocal = true;
  readonly #options: CachedRegistryOptions;
  readonly #registry: Registry;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #services = new Map<string, CachedService>();
  #names: { readonly list: Promise<readonly string[]>; readonly atMs: number } | undefined;
  #answeredAtMs = 0;
  #isClosed = false;

  constructor(
    registry: Registry,
    options?: CachedRegistryOptions & Omit<CachedRegistryDependencies, "registry">,
  );
  /** @deprecated Use `new CachedRegistry(registry, options)`. */
  constructor(options: CachedRegistryOptions, dependencies: CachedRegistryDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("registry", first, second);
    const { registry } = options;
    this.name = registry.name;
    if (registry.address !== undefined) this.address = registry.address;
    this.#options = options;
    this.#registry = registry;
    this.#clock = options.clock ?? systemClock;
    this.#log = (options.log ?? silentLogger).named("registry");
  }

  async register(service: ServiceRecord, options?: RegisterOptions): Promise<void> {
    await this.#registry.register(service, options);
    this.#services.get(service.name)?.apply({ type: "update", service });
  }

  async deregister(service: ServiceRecord): Promise<void> {
    await this.#registry.deregister(service);
    this.#services.get(service.name)?.remove(service);
  }

  async getService(name: string): Promise<readonly ServiceRecord[]> {
    const service = this.#serviceOf(name);
    const now = this.#clock.now();
    service.usedAtMs = now;
    const { readAtMs } = service;
    if (readAtMs === undefined) {
      await service.read();
      return service.versions;
    }
    if (service.versions.length === 0)
      await service.confirmAbsence().catch((error: unknown) => this.#warn(name, error));
    const { refreshMs = 60_000, staleMs = 600_000 } = this.#options;
    const updatedAtMs = service.readAtMs ?? readAtMs;
    const ageMs =
      now - (service.isWatched ? Math.max(updatedAtMs, this.#answeredAtMs) : updatedAtMs);
    if (ageMs < refreshMs) return service.versions;
    const isDue = now - service.readStartedAtMs >= retryMs;
    if (ageMs < staleMs) {
      if (isDue) service.read().catch((error: unknown) => this.#warn(name, error));
      return service.versions;
    }
    await service.read().catch((error: unknown) => {
      throw tooOld(this, name, ageMs, error);
    });
    return service.versions;
  }

  /**
   * Returns the service names, cached for one second. Listing is the most expensive query, and
   * every "not found" error needs it.
   */
  listServices(): Promise<readonly string[]> {
    const now = this.#clock.now();
    if (this.#names === undefined || now - this.#names.atMs >= namesTtlMs) {
      const list = inRootContext(() => this.#registry.listServices());
      this.#names = { list, atMs: now };
      list.catch(() => {
        this.#names = undefined;
      });
    }
    return this.#names.list;
  }

  watch(options?: WatchOptions): AsyncIterable<RegistryEvent> {
    return this.#registry.watch(options);
  }

  /** Stops all watches but leaves the underlying registry open. */
  release(): void {
    this.#isClosed = true;
    for (const service of this.#services.values()) service.close();
    this.#services.clear();
  }

  /** Closes the cache and the underlying registry. */
  async close(): Promise<void> {
    this.release();
    await this.#registry.close();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #serviceOf(name: string): CachedService {
    const known = this.#services.get(name);
    if (known !== undefined) return known;
    if (this.#isClosed) throw new ClosedError(`The cache of ${describeRegistry(this)}`);
    if (this.#services.size >= (this.#options.servicesMax ?? 1_000)) this.#evictOne();
    const service = new CachedService(name, {
      registry: this.#registry,
      clock: this.#clock,
      log: this.#log,
      onAnswer: () => {
        this.#answeredAtMs = this.#clock.now();
      },
    });
    this.#services.set(name, service);
    return service;
  }

  /**
   * Evicts one service, preferring those without nodes. External callers can request any number of
   * unknown names.
   */
  #evictOne(): void {
    const rank = ({ versions, usedAtMs }: CachedService) =>
      versions.length === 0 ? usedAtMs - Number.MAX_SAFE_INTEGER : usedAtMs;
    let last: CachedService | undefined;
    for (const service of this.#services.values()) {
      if (last === undefined || rank(service) < rank(last)) last = service;
    }
    if (last === undefined) return;
    last.close();
    this.#services.delete(last.name);
  }

  #warn(service: string, error: unknown): void {
    this.#log.warn("the registry does not answer, using cached records", { service, error });
  }
}

function tooOld(registry: Registry, service: string, ageMs: number, error: unknown): unknown {
  if (!(error instanceof StatusError)) return error;
  const age = `${Math.round(ageMs / 1_000)} s old`;
  const text = `Cannot use the cached record of ${service}: it is ${age}, and ${describeRegistry(registry)} does not answer`;
  return new StatusError(error.code, `${text}. ${error.message}`, { cause: error });
}
