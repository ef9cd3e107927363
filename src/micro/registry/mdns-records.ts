// A node as DNS records: listed under the toolkit's service type for whoever browses the network, and with its JSON in the
// texts of a TXT record, which is all that registries read.

import { createHash } from "node:crypto";
import { Status, StatusError } from "../../base/status.ts";
import { parseAddress, splitScheme } from "../../base/text/address.ts";
import type { DnsRecord } from "./mdns-socket.ts";
import { decodeRecord, encodeRecord } from "./record-json.ts";
import type { NodeRecord } from "./service-record.ts";

export const serviceType = "_portal-micro._tcp.local";

/** Larger packets than 9,000 bytes are not for multicast DNS. */
const maxJsonBytes = 8_000;
/** A text has 255 bytes at most, its number included. */
const pieceBytes = 250;

export interface Announced {
  readonly record: NodeRecord;
  /** Who announces it: changes with every registry that is made. */
  readonly sender: string;
  /** 0: it is gone. */
  readonly ttlSeconds: number;
}

/**
 * Endpoints' schemas are left out where they do not fit into a packet. Throws INVALID_ARGUMENT when the rest does not fit either.
 */
export function fitToPacket(record: NodeRecord): NodeRecord {
  if (Buffer.byteLength(encodeRecord(record)) <= maxJsonBytes) return record;
  const endpoints = record.endpoints.map(({ name, metadata }) => ({ name, metadata }));
  const shorter = { ...record, endpoints };
  const length = Buffer.byteLength(encodeRecord(shorter));
  if (length <= maxJsonBytes) return shorter;
  const limit = `${length} bytes, and multicast DNS has room for ${maxJsonBytes}`;
  const advice = "Leave out metadata, or use another registry";
  throw new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot register ${record.name}: its record has ${limit}. ${advice}`,
  );
}

export function toDnsRecords({ record, sender, ttlSeconds }: Announced): readonly DnsRecord[] {
  const [node] = record.nodes;
  const name = `${labelOf(record)}.${serviceType}`;
  const json = Buffer.from(encodeRecord(record));
  const texts = [Buffer.from(`from=${sender}`)];
  for (let at = 0; at < json.length; at += pieceBytes) {
    const piece = json.subarray(at, at + pieceBytes);
    texts.push(Buffer.concat([Buffer.from(`${at / pieceBytes}=`), piece]));
  }
  const address = parseAddress(splitScheme(node.address).rest);
  const { host, port } = typeof address === "string" ? { host: "", port: 0 } : address;
  const place = { target: host || "localhost", port };
  return [
    { name: serviceType, type: "PTR", ttl: ttlSeconds, data: name },
    { name, type: "SRV", ttl: ttlSeconds, data: place },
    { name, type: "TXT", ttl: ttlSeconds, data: texts },
  ];
}

/** The nodes among what somebody on the network sent, whatever else that is. */
export function fromDnsRecords(records: readonly DnsRecord[]): readonly Announced[] {
  return records.flatMap(({ name, type, ttl, data }) => {
    if (type !== "TXT" || !name.endsWith(serviceType) || !Array.isArray(data)) return [];
    const [from, ...pieces] = data.filter((text) => text instanceof Uint8Array).map(afterEquals);
    const record = decodeRecord(Buffer.concat(pieces));
    if (from === undefined || record === undefined) return [];
    return [{ record, sender: from.toString("latin1"), ttlSeconds: ttl }];
  });
}

/** What stands after "=". */
function afterEquals(text: Uint8Array): Buffer {
  const bytes = Buffer.from(text);
  return bytes.subarray(bytes.indexOf("=") + 1);
}

/** Readable, and of 63 bytes at most, without dots. */
function labelOf({ name, nodes: [{ id }] }: NodeRecord): string {
  const readable = `${name}-${id}`.replaceAll(/[^\w-]+/g, "-").slice(0, 50);
  const unique = createHash("sha256").update(`${name}\n${id}`).digest("hex").slice(0, 8);
  return `${readable}-${unique}`;
}
