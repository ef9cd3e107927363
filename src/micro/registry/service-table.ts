// An in-memory table of services and their nodes. Reads return the same object until the service
// changes, so callers can detect changes by identity.

import { isDeepStrictEqual } from "node:util";
import type { RegistryEvent, ServiceRecord } from "./registry.ts";
import type { NodeRecord } from "./service-record.ts";

interface Service {
  /** The records by node id. */
  readonly nodes: Map<string, NodeRecord>;
  /** One record per version, built lazily. */
  versions: readonly ServiceRecord[] | undefined;
}

const nothing: readonly ServiceRecord[] = Object.freeze([]);

/** An in-memory table of services and their nodes. */
export class ServiceTable {
  readonly #services = new Map<string, Service>();

  /**
   * Adds a node, or replaces the one with the same id. Returns the resulting event, if anything
   * changed.
   */
  put(record: NodeRecord): RegistryEvent | undefined {
    let service = this.#services.get(record.name);
    if (service === undefined) {
      service = { nodes: new Map(), versions: undefined };
      this.#services.set(record.name, service);
    }
    const { id } = record.nodes[0];
    const old = service.nodes.get(id);
    service.nodes.set(id, record);
    const event = changeOf(old, record);
    if (event !== undefined) service.versions = undefined;
    return event;
  }

  /** Removes a node. Returns the resulting event, or undefined if it was not listed. */
  delete(name: string, id: string): RegistryEvent | undefined {
    const service = this.#services.get(name);
    const old = service?.nodes.get(id);
    if (service === undefined || old === undefined) return undefined;
    service.nodes.delete(id);
    service.versions = undefined;
    if (service.nodes.size === 0) this.#services.delete(name);
    return changeOf(old, undefined);
  }

  /** Looks up one node by its service's name and its id. */
  node(name: string, id: string): NodeRecord | undefined {
    return this.#services.get(name)?.nodes.get(id);
  }

  /** Returns one record per version, or an empty array for an unknown service. */
  get(name: string): readonly ServiceRecord[] {
    const service = this.#services.get(name);
    if (service === undefined) return nothing;
    service.versions ??= byVersion([...service.nodes.values()]);
    return service.versions;
  }

  /** Returns one record for each node of a service, across all versions. */
  nodes(name: string): readonly NodeRecord[] {
    return [...(this.#services.get(name)?.nodes.values() ?? [])];
  }

  /** Returns the sorted service names. */
  names(): readonly string[] {
    return [...this.#services.keys()].sort();
  }
}

/**
 * Returns the event for a node that changed from `old` to `record`, or undefined if they are equal.
 */
export function changeOf(
  old: NodeRecord | undefined,
  record: NodeRecord | undefined,
): RegistryEvent | undefined {
  if (record === undefined) return old && { type: "delete", service: old };
  if (old === undefined) return { type: "create", service: record };
  return isDeepStrictEqual(old, record) ? undefined : { type: "update", service: record };
}

/** Groups nodes by version. Each version takes its metadata and endpoints from its last node. */
export function byVersion(records: readonly ServiceRecord[]): readonly ServiceRecord[] {
  const versions = new Map<string, ServiceRecord[]>();
  for (const record of records) {
    const same = versions.get(record.version);
    if (same === undefined) versions.set(record.version, [record]);
    else same.push(record);
  }
  return [...versions.values()].map((same) => ({
    ...(same.at(-1) as ServiceRecord),
    nodes: same.flatMap(({ nodes }) => nodes),
  }));
}
