// The keys under which other programs discover a ready instance, each in that program's format.

import { encodeEndpoint, endpointPrefix } from "../../../client/naming/endpoint-record.ts";
import type { OrderRecord } from "../../shared/model/records.ts";

export interface DiscoverableInstance {
  readonly order: OrderRecord;
  readonly fencingToken: number;
  /** The address as "host:port". */
  readonly address: string;
}

/** Returns the values by key. The map is empty if the worker has no `publish` setting. */
export function discoveryKeys(instance: DiscoverableInstance): Map<string, string> {
  const { order, fencingToken, address } = instance;
  const { worker, slot, generation, spec } = order;
  const { to = [], name = worker, metadata = {} } = spec.publish ?? {};
  // The token tells an instance from its successor on another agent, which must not share its keys.
  const id = `${worker}-${slot}-${fencingToken}`;
  const flatName = name.replaceAll("/", "-");
  const values = new Map<string, string>();
  if (to.includes("grpc")) {
    values.set(endpointPrefix(name) + id, encodeEndpoint({ address, metadata }));
  }
  if (to.includes("registry")) {
    const nodes = [{ id, address, metadata }];
    const record = { name, version: String(generation), metadata: {}, endpoints: [], nodes };
    values.set(`/micro/registry/${flatName}/${id}`, JSON.stringify(record));
  }
  if (to.includes("traefik")) {
    // Traefik takes a key segment as a list index only if it consists of digits.
    const index = `${fencingToken}${slot.padStart(6, "0")}`;
    const key = `traefik/http/services/${flatName}/loadbalancer/servers/${index}/url`;
    values.set(key, `http://${address}`);
  }
  return values;
}
