// Encodes and decodes go-micro's JSON format, which has one record per node. Records from other
// programs may be incomplete or malformed. Those without a usable name, id and address are ignored.

import { tryParseJson } from "../../base/encoding/try-parse-json.ts";
import type { EndpointRecord } from "./registry.ts";
import type { NodeRecord } from "./service-record.ts";

export function encodeRecord({ name, version, metadata, endpoints, nodes }: NodeRecord): string {
  return JSON.stringify({ name, version, metadata, endpoints, nodes });
}

/** Decodes a node's record. Returns undefined if `json` is not one. */
export function decodeRecord(json: Uint8Array | string): NodeRecord | undefined {
  const value = tryParseJson(typeof json === "string" ? json : Buffer.from(json).toString());
  const { name, version, metadata, endpoints, nodes } = fieldsOf(value);
  const node = fieldsOf(Array.isArray(nodes) ? nodes[0] : undefined);
  if (!isName(name) || !isName(node.id) || !isName(node.address)) return undefined;
  return {
    name,
    version: typeof version === "string" ? version : "",
    metadata: textsOf(metadata),
    endpoints: Array.isArray(endpoints) ? endpoints.flatMap(endpointOf) : [],
    nodes: [{ id: node.id, address: node.address, metadata: textsOf(node.metadata) }],
  };
}

function endpointOf(value: unknown): EndpointRecord[] {
  const { name, request, response, metadata } = fieldsOf(value);
  if (!isName(name)) return [];
  return [
    {
      name,
      ...(request === undefined || request === null ? {} : { request }),
      ...(response === undefined || response === null ? {} : { response }),
      metadata: textsOf(metadata),
    },
  ];
}

function isName(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? { ...value } : {};
}

function textsOf(value: unknown): Readonly<Record<string, string>> {
  const texts = Object.entries(fieldsOf(value)).filter(([, text]) => typeof text === "string");
  return Object.fromEntries(texts) as Record<string, string>;
}
