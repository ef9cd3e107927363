// Converts between nodes and DNS records. PTR and SRV records make a node visible to DNS-SD
// browsers. Registries read only the TXT record, which holds the node's JSON.

import { createHash } from "node:crypto";
import { Status, StatusError } from "../../base/status.ts";
import { parseAddress, splitScheme } from "../../base/text/address.ts";
import type { DnsRecord } from "./mdns-socket.ts";
import { decodeRecord, encodeRecord } from "./record-json.ts";
import type { NodeRecord } from "./service-record.ts";

export const serviceType = "_portal-micro._tcp.local";

/** A multicast DNS packet is limited to 9,000 bytes. */
const maxJsonBytes = 8_000;
/** A TXT string holds at most 255 bytes, including the chunk's index prefix. */
const chunkBytes = 250;

export interface Announcement {
  readonly record: NodeRecord;
  /** The random id of the registry instance that announced the node. */
  readonly sender: string;
  /** The record's TTL. Zero announces that the node has left. */
  readonly ttlSeconds: number;
}

/**
 * Drops the endpoints' schemas if the record does not fit in a packet. Throws INVALID_ARGUMENT if
 * it is still too large.
 */
export function fitToPacket(record: NodeRecord): NodeRecord {
  if (Buffer.byteLength(encodeRecord(record)) <= maxJsonBytes) return record;
  const endpoints = record.endpoints.map(({ name, metadata }) => ({ name, metadata }));
  const shorter = { ...record, endpoints };
  const length = Buffer.byteLength(encodeRecord(shorter));
  if (length <= maxJsonBytes) return shorter;
  const limit = `${length} bytes, but multicast DNS has room for ${maxJsonBytes}`;
  const advice = "Reduce its metadata, or use another registry";
  throw new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot register ${record.name}: its record has ${limit}. ${advice}`,
  );
}

export function toDnsRecords({ record, sender, ttlSeconds }: Announcement): readonly DnsRecord[] {
  const [node] = record.nodes;
  const name = `${labelOf(record)}.${serviceType}`;
  const json = Buffer.from(encodeRecord(record));
  const texts = [Buffer.from(`from=${sender}`)];
  for (let at = 0; at < json.length; at += chunkBytes) {
    const chunk = json.subarray(at, at + chunkBytes);
    texts.push(Buffer.concat([Buffer.from(`${at / chunkBytes}=`), chunk]));
  }
  const address = parseAddress(splitScheme(node.address).rest);
  const { host, port } = typeof address === "string" ? { host: "", port: 0 } : address;
  const srv = { target: host || "localhost", port };
  return [
    { name: serviceType, type: "PTR", ttl: ttlSeconds, data: name },
    { name, type: "SRV", ttl: ttlSeconds, data: srv },
    { name, type: "TXT", ttl: ttlSeconds, data: texts },
  ];
}

/** Extracts the nodes from received DNS records, ignoring unrelated and malformed ones. */
export function fromDnsRecords(records: readonly DnsRecord[]): readonly Announcement[] {
  return records.flatMap(({ name, type, ttl, data }) => {
    if (type !== "TXT" || !name.endsWith(serviceType) || !Array.isArray(data)) return [];
    const [from, ...chunks] = data.filter((text) => text instanceof Uint8Array).map(afterEquals);
    const record = decodeRecord(Buffer.concat(chunks));
    if (from === undefined || record === undefined) return [];
    return [{ record, sender: from.toString("latin1"), ttlSeconds: ttl }];
  });
}

/** Returns the bytes after the first "=". */
function afterEquals(text: Uint8Array): Buffer {
  const bytes = Buffer.from(text);
  return bytes.subarray(bytes.indexOf("=") + 1);
}

/** Returns a readable, unique DNS label of at most 63 bytes, without dots. */
function labelOf({ name, nodes: [{ id }] }: NodeRecord): string {
  const readable = `${name}-${id}`.replaceAll(/[^\w-]+/g, "-").slice(0, 50);
  const unique = createHash("sha256").update(`${name}\n${id}`).digest("hex").slice(0, 8);
  return `${readable}-${unique}`;
}
