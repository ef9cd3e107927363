// The cache entry of one service. It is read once and then updated by a watch. Without a working
// watch it is read again periodically, and the cached records stay in use in between.

import { Backoff } from "../../base/async/backoff.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import type { Logger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import { ClosedError } from "../../client/errors.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { Registry, RegistryEvent, ServiceRecord } from "./registry.ts";
import { isStillListed, type NodeRecord } from "./service-record.ts";
import { ServiceTable } from "./service-table.ts";

export interface CachedServiceDependencies {
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called on every reply or event, as evidence that the registry is reachable. */
  readonly onAnswer: () => void;
}

/**
 * Minimum interval between reads of an absent service, since external callers may request it on
 * every call.
 */
const confirmMs = 1_000;

export class CachedService {
  readonly name: string;
  usedAtMs = 0;
  readonly #dependencies: CachedServiceDependencies;
  readonly #abort = new AbortController();
  readonly #table = new ServiceTable();
  /**
   * Events received during a read. They are applied again afterwards, because the reply may be
   * older.
   */
  #changes: RegistryEvent[] = [];
  #reading: Promise<void> | undefined;
  #readAtMs: number | undefined;
  #readStartedAtMs = Number.NEGATIVE_INFINITY;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  #isWatched = false;

  constructor(name: string, dependencies: CachedServiceDependencies) {
    this.name = name;
    this.#dependencies = dependencies;
    void inRootContext(() => this.#follow());
  }

  /** The service's records. Returns the same object until something changes. */
  get versions(): readonly ServiceRecord[] {
    return this.#table.get(this.name);
  }

  /** Whether a watch is currently active. */
  get isWatched(): boolean {
    return this.#isWatched;
  }

  /** When the last successful read finished, or undefined before the first. */
  get readAtMs(): number | undefined {
    return this.#readAtMs;
  }

  /** When the last read started. */
  get readStartedAtMs(): number {
    return this.#readStartedAtMs;
  }

  /** Reads the service from the registry. Concurrent callers share one read. */
  read(): Promise<void> {
    this.#reading ??= inRootContext(() => this.#readOnce()).finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  /**
   * Reads a service that has no nodes again, because the watch may lag behind a node that just
   * started.
   */
  async confirmAbsence(): Promise<void> {
    const nowMs = this.#dependencies.clock.now();
    if (nowMs - this.#confirmedAtMs < confirmMs) return this.#reading;
    this.#confirmedAtMs = nowMs;
    return this.read();
  }

  /** Removes nodes that this process deregistered, without waiting for the watch. */
  remove(service: ServiceRecord): void {
    const nodes = service.nodes.filter((node) => {
      const listed = this.#table.node(this.name, node.id);
      return listed === undefined || isStillListed(listed, node);
    });
    this.apply({ type: "delete", service: { ...service, nodes } });
  }

  apply(event: RegistryEvent): void {
    if (event.service.name !== this.name) return;
    if (this.#reading !== undefined) this.#changes.push(event);
    this.#change(event);
  }

  close(): void {
    this.#abort.abort();
  }

  async #readOnce(): Promise<void> {
    const { clock, registry, onAnswer } = this.#dependencies;
    this.#changes = [];
    this.#readStartedAtMs = clock.now();
    const services = await registry.getService(this.name);
    const nodes = services.flatMap((service): NodeRecord[] =>
      service.nodes.map((node) => ({ ...service, nodes: [node] })),
    );
    const listedIds = new Set(nodes.map((record) => record.nodes[0].id));
    for (const { nodes } of this.#table.nodes(this.name)) {
      if (!listedIds.has(nodes[0].id)) this.#table.delete(this.name, nodes[0].id);
    }
    for (const record of nodes) this.#table.put(record);
    for (const event of this.#changes) this.#change(event);
    this.#readAtMs = clock.now();
    onAnswer();
  }

  #change({ type, service }: RegistryEvent): void {
    this.#confirmedAtMs = Number.NEGATIVE_INFINITY;
    for (const node of service.nodes) {
      if (type === "delete") this.#table.delete(this.name, node.id);
      else this.#table.put({ ...service, nodes: [node] });
    }
  }

  async #follow(): Promise<void> {
    const { registry, onAnswer, log, clock } = this.#dependencies;
    const { signal } = this.#abort;
    const backoff = new Backoff({ initialMs: 100, maxMs: 30_000, jitter: "half" });
    while (!signal.aborted) {
      try {
        const events = registry.watch({ service: this.name, signal });
        this.#isWatched = true;
        // Catch up on changes missed since the last watch ended. If this read fails, a later lookup
        // retries it.
        if (this.#readAtMs !== undefined) this.read().catch(() => undefined);
        for await (const event of events) {
          backoff.reset();
          this.apply(event);
          onAnswer();
        }
        this.#isWatched = false;
        return; // The watch ends normally only when it or the registry is closed.
      } catch (error) {
        this.#isWatched = false;
        if (error instanceof ClosedError || isUnimplemented(error)) return;
        log.warn("cannot watch a service, trying again", { service: this.name, error });
      }
      await delay(clock, backoff.nextDelayMs(), signal);
    }
  }
}

function isUnimplemented(error: unknown): boolean {
  return error instanceof StatusError && error.code === Status.UNIMPLEMENTED;
}
