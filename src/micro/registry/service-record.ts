// Validates service records and splits them by node. As in go-micro, registries store one record
// per node, with a copy of the service's description. Nodes of different versions can then register
// and deregister independently.

import { Status, StatusError } from "../../base/status.ts";
import type { ServiceNode, ServiceRecord } from "./registry.ts";

/** A record with exactly one node. */
export interface NodeRecord extends ServiceRecord {
  /** The one instance that the record describes. */
  readonly nodes: readonly [ServiceNode];
}

const maxNameCharacters = 255;
/**
 * Large enough for the schemas of many endpoints, and well below the store's limit of 1.5 MiB per
 * value.
 */
const maxRecordCharacters = 512 * 1024;

/** Splits `service` into one record per node. Throws INVALID_ARGUMENT if it is invalid. */
export function nodeRecords(service: ServiceRecord): readonly NodeRecord[] {
  checkName("The name of a service", service.name);
  if (service.nodes.length === 0) {
    throw invalidRecord(`${service.name} has no nodes: pass at least one`);
  }
  for (const node of service.nodes) {
    checkName(`The id of a node of ${service.name}`, node.id);
    if (!/.:0*[1-9]\d*$/.test(node.address)) {
      const wanted = 'use "host:port" with a port other than 0';
      throw invalidRecord(
        `Node ${node.id} of ${service.name} has the address "${node.address}": ${wanted}`,
      );
    }
  }
  const records = service.nodes.map((node): NodeRecord => ({ ...service, nodes: [node] }));
  const { length } = JSON.stringify(records[0]);
  if (length > maxRecordCharacters) {
    const limit = `but at most ${maxRecordCharacters} are allowed. Reduce its metadata or schemas`;
    throw invalidRecord(`The record of ${service.name} has ${length} characters, ${limit}`);
  }
  return records;
}

function checkName(what: string, name: string): void {
  if (name.length > 0 && name.length <= maxNameCharacters) return;
  throw invalidRecord(`${what} has ${name.length} characters: use 1 to ${maxNameCharacters}`);
}

function invalidRecord(why: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `Cannot register the service: ${why}`);
}

/**
 * Reports whether `leaving` is still the node listed under its id, and has not been replaced by one
 * at another address.
 */
export function isStillListed(
  listed: NodeRecord | undefined,
  leaving: ServiceNode,
): listed is NodeRecord {
  return listed !== undefined && (!leaving.address || listed.nodes[0].address === leaving.address);
}
