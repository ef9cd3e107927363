// Filters restrict the nodes that a call may use. A filter takes one version of a service and
// returns it with only the matching nodes.

import type { ServiceRecord } from "../registry/registry.ts";

/**
 * Restricts the nodes that a call may use. It returns one version of a service with only the
 * matching nodes, or undefined if none matches.
 */
export type Filter = (service: ServiceRecord) => ServiceRecord | undefined;

/** Selects the nodes of this version. */
export function byVersion(version: string): Filter {
  return (service) => (service.version === String(version) ? service : undefined);
}

/** Selects the nodes that advertise this endpoint. */
export function byEndpoint(name: string): Filter {
  return (service) =>
    service.endpoints.some((endpoint) => endpoint.name === name) ? service : undefined;
}

/** Selects the nodes with this metadata entry, for example `byLabel("zone", "eu-1")`. */
export function byLabel(label: string, value: string): Filter {
  return (service) => {
    const nodes = service.nodes.filter(({ metadata }) => metadata[label] === String(value));
    return nodes.length === 0 ? undefined : { ...service, nodes };
  };
}

/** Applies all filters to each version, and drops the versions that have no nodes left. */
export function applyFilters(
  services: readonly ServiceRecord[],
  filters: readonly Filter[],
): readonly ServiceRecord[] {
  return services.flatMap((service) => {
    let left: ServiceRecord | undefined = service;
    for (const filter of filters) left = left && filter(left);
    return left === undefined || left.nodes.length === 0 ? [] : [left];
  });
}
