// An in-process registry, for tests and for services in the same process. Registries that share a
// `MemoryServices` object see each other's nodes.

import { Kind } from "../../base/options/option-rules.ts";
import { ClosedError } from "../../client/errors.ts";
import { ComponentRules } from "../component-rules.ts";
import { type EventFeed, EventHub, type WatchOptions } from "./event-hub.ts";
import type { Registry, RegistryEvent, ServiceRecord } from "./registry.ts";
import { isStillListed, type NodeRecord, nodeRecords } from "./service-record.ts";
import { ServiceTable } from "./service-table.ts";

/** The state that several MemoryRegistry instances share. */
export class MemoryServices {
  /** @deprecated Use `getService` of a MemoryRegistry. */
  readonly table = new ServiceTable();
  /** @deprecated Use `watch` of a MemoryRegistry. */
  readonly events = new EventHub();
}

const rules = new ComponentRules<{ services?: MemoryServices }>("a MemoryRegistry", {
  services: Kind.object,
});

/**
 * A registry within one process.
 *
 * ```ts
 * const services = new MemoryServices();
 * const registry = new MemoryRegistry({ services });
 * ```
 */
export class MemoryRegistry implements Registry {
  readonly name = "memory";
  readonly isLocal = true;
  readonly #services: MemoryServices;
  readonly #own = new Set<NodeRecord>();
  readonly #feeds = new Set<EventFeed>();
  #isClosed = false;

  /** Without `services`, the registry has its own private state. */
  constructor(
    options: {
      /** The state to share with other registries, which then see each other's nodes. */
      readonly services?: MemoryServices;
    } = {},
  ) {
    this.#services = rules.read(options).services ?? new MemoryServices();
  }

  async register(service: ServiceRecord): Promise<void> {
    if (this.#isClosed) throw new ClosedError("The memory registry");
    const { table, events } = this.#services;
    for (const record of nodeRecords(service)) {
      const old = table.node(record.name, record.nodes[0].id);
      if (old !== undefined) this.#own.delete(old);
      this.#own.add(record);
      events.send(table.put(record));
    }
  }

  async deregister(service: ServiceRecord): Promise<void> {
    for (const node of service.nodes) {
      const record = this.#services.table.node(service.name, node.id);
      if (isStillListed(record, node)) this.#remove(record);
    }
  }

  async getService(name: string): Promise<readonly ServiceRecord[]> {
    return this.#services.table.get(name);
  }

  async listServices(): Promise<readonly string[]> {
    return this.#services.table.names();
  }

  watch(options: WatchOptions = {}): AsyncIterable<RegistryEvent> {
    const feed = this.#services.events.watch(options, () => this.#feeds.delete(feed));
    if (this.#isClosed) feed.end();
    else if (!feed.isOver) this.#feeds.add(feed);
    return feed;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const record of [...this.#own]) this.#remove(record);
    for (const feed of [...this.#feeds]) feed.end();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Removes a node, unless another registry has since registered the same id. */
  #remove(record: NodeRecord): void {
    const { table, events } = this.#services;
    const { id } = record.nodes[0];
    if (!this.#own.delete(record) || table.node(record.name, id) !== record) return;
    events.send(table.delete(record.name, id));
  }
}
