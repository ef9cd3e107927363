// What is known of one service: read once, then kept by a watch. While the watch is away, and with registries that can not
// watch, it is read again now and then; what was known stays in use meanwhile.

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
  /** The registry is there: it has answered, or told a change. */
  readonly onAnswer: () => void;
}

/** Names that do not exist may come from outside, with every call. */
const confirmMs = 1_000;

export class CachedService {
  readonly name: string;
  usedAtMs = 0;
  readonly #registry: Registry;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #onAnswer: () => void;
  readonly #abort = new AbortController();
  readonly #table = new ServiceTable();
  /** What changed while the registry was being read: the reply may be older. */
  #changes: RegistryEvent[] = [];
  #reading: Promise<void> | undefined;
  #readAtMs: number | undefined;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  #isWatched = false;

  constructor(name: string, dependencies: CachedServiceDependencies) {
    this.name = name;
    this.#registry = dependencies.registry;
    this.#clock = dependencies.clock;
    this.#log = dependencies.log;
    this.#onAnswer = dependencies.onAnswer;
    void inRootContext(() => this.#follow());
  }

  /** The same object until something changes. */
  get versions(): readonly ServiceRecord[] {
    return this.#table.get(this.name);
  }

  /** Whether changes are heard of by themselves. */
  get isWatched(): boolean {
    return this.#isWatched;
  }

  /** When the registry was last read for it; undefined before the first time. */
  get readAtMs(): number | undefined {
    return this.#readAtMs;
  }

  /** When reading it was last begun. */
  get askedAtMs(): number {
    return this.#askedAtMs;
  }

  /** Reads the registry; all who ask meanwhile share it. */
  read(): Promise<void> {
    this.#reading ??= inRootContext(() => this.#readOnce()).finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  /** For a service without a node: the watch may be a moment behind one that has just started. */
  async confirmAbsence(): Promise<void> {
    const nowMs = this.#clock.now();
    if (nowMs - this.#confirmedAtMs < confirmMs) return this.#reading;
    this.#confirmedAtMs = nowMs;
    return this.read();
  }

  /** Ahead of the watch, for nodes that this process has deregistered. */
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
    this.#changes = [];
    this.#askedAtMs = this.#clock.now();
    const services = await this.#registry.getService(this.name);
    const nodes = services.flatMap((service): NodeRecord[] =>
      service.nodes.map((node) => ({ ...service, nodes: [node] })),
    );
    const there = new Set(nodes.map((record) => record.nodes[0].id));
    for (const { nodes } of this.#table.nodes(this.name)) {
      if (!there.has(nodes[0].id)) this.#table.delete(this.name, nodes[0].id);
    }
    for (const record of nodes) this.#table.put(record);
    for (const event of this.#changes) this.#change(event);
    this.#readAtMs = this.#clock.now();
    this.#onAnswer();
  }

  #change({ type, service }: RegistryEvent): void {
    this.#confirmedAtMs = Number.NEGATIVE_INFINITY;
    for (const node of service.nodes) {
      if (type === "delete") this.#table.delete(this.name, node.id);
      else this.#table.put({ ...service, nodes: [node] });
    }
  }

  async #follow(): Promise<void> {
    const { signal } = this.#abort;
    const backoff = new Backoff({ initialMs: 100, maxMs: 30_000, jitter: "half" });
    while (!signal.aborted) {
      try {
        const events = this.#registry.watch({ service: this.name, signal });
        this.#isWatched = true;
        // What changed since the last watch ended has not been told. If this fails, who needs the service tries again.
        if (this.#readAtMs !== undefined) this.read().catch(() => undefined);
        for await (const event of events) {
          backoff.reset();
          this.apply(event);
          this.#onAnswer();
        }
        this.#isWatched = false;
        return; // The registry is closed.
      } catch (error) {
        this.#isWatched = false;
        if (error instanceof ClosedError || isImpossible(error)) return;
        this.#log.warn("cannot watch a service, trying again", { service: this.name, error });
      }
      await delay(this.#clock, backoff.nextDelayMs(), signal);
    }
  }
}

function isImpossible(error: unknown): boolean {
  return error instanceof StatusError && error.code === Status.UNIMPLEMENTED;
}
