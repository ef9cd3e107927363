// Which nodes a call may go to at all. A filter takes one version of a service and gives what is left of it.

import type { ServiceRecord } from "../registry/registry.ts";

export type Filter = (service: ServiceRecord) => ServiceRecord | undefined;

/** Only nodes of this version. */
export function byVersion(version: string): Filter {
  return (service) => (service.version === String(version) ? service : undefined);
}

/** Only nodes that say they have this endpoint. */
export function byEndpoint(name: string): Filter {
  return (service) =>
    service.endpoints.some((endpoint) => endpoint.name === name) ? service : undefined;
}

/** Only nodes with this in their metadata, e.g. `byLabel("zone", "eu-1")`. */
export function byLabel(label: string, value: string): Filter {
  return (service) => {
    const nodes = service.nodes.filter(({ metadata }) => metadata[label] === String(value));
    return nodes.length === 0 ? undefined : { ...service, nodes };
  };
}

/** What is left of each version after all filters; versions without a node are left out. */
export function passing(
  services: readonly ServiceRecord[],
  filters: readonly Filter[],
): readonly ServiceRecord[] {
  return services.flatMap((service) => {
    let left: ServiceRecord | undefined = service;
    for (const filter of filters) left = left && filter(left);
    return left === undefined || left.nodes.length === 0 ? [] : [left];
  });
}
