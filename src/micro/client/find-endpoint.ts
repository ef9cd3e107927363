// Builds endpoints from registry records, for gateways and tools that do not have the contract.
// These endpoints use JSON.

import { Status, StatusError } from "../../base/status.ts";
import type { MethodKind } from "../../rpc/grpc/types.ts";
import type { Endpoint } from "../contract/contract.ts";
import { serviceNotFound } from "../registry/not-found.ts";
import type { Registry, ServiceRecord } from "../registry/registry.ts";

const kinds: ReadonlySet<string | undefined> = new Set<MethodKind>([
  "unary",
  "client-stream",
  "server-stream",
  "bidi",
]);

/** Looks up an endpoint in the registry. Rejects with NOT_FOUND, listing the available names. */
export async function findEndpoint(
  registry: Registry,
  service: string,
  name: string,
): Promise<Endpoint> {
  const records = await registry.getService(service);
  if (records.length === 0) throw await serviceNotFound(registry, service);
  const found = endpointIn(records, service, name);
  if (found !== undefined) return found;
  const names = new Set(records.flatMap(({ endpoints }) => endpoints.map((one) => one.name)));
  const known = [...names].sort().join(", ") || "none";
  const text = `The service ${service} has no endpoint "${name}". Available endpoints: ${known}`;
  throw new StatusError(Status.NOT_FOUND, text);
}

export function endpointIn(
  records: readonly ServiceRecord[],
  service: string,
  name: string,
): Endpoint | undefined {
  const found = records.flatMap(({ endpoints }) => endpoints).find((one) => one.name === name);
  if (found === undefined) return undefined;
  const { kind, idempotent, stream } = found.metadata;
  // go-micro registers only whether an endpoint is a stream.
  const foreignKind = stream === "true" ? "bidi" : "unary";
  return {
    service,
    name,
    kind: kinds.has(kind) ? (kind as MethodKind) : foreignKind,
    idempotent: idempotent === "true",
    contentType: "application/json",
  };
}
