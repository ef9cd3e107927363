// Describes a contract's endpoints for the registry, so that people, gateways and tools can call
// the service without its contract.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import type { Contract, Endpoint } from "../contract/contract.ts";
import type { EndpointRecord } from "../registry/registry.ts";

/**
 * Maximum length of a schema as JSON. Longer schemas are omitted, because every watcher receives
 * them.
 */
const maxSchemaCharacters = 8_192;

export function describeEndpoints(contract: Contract): readonly EndpointRecord[] {
  return Object.values<Endpoint>(contract.endpoints).map((endpoint) => {
    const request = jsonSchemaOf(endpoint.request, "input");
    const response = jsonSchemaOf(endpoint.response, "output");
    return {
      name: endpoint.name,
      ...(request !== undefined && { request }),
      ...(response !== undefined && { response }),
      metadata: {
        kind: endpoint.kind,
        ...(endpoint.idempotent && { idempotent: "true" }),
      },
    };
  });
}

/**
 * The JSON Schema export that many libraries offer. The first version of Standard Schema has no
 * types for it.
 */
interface JsonSchemas {
  readonly jsonSchema?: Record<
    "input" | "output",
    (options: { readonly target: string }) => unknown
  >;
}

function jsonSchemaOf(schema: StandardSchemaV1 | undefined, side: "input" | "output"): unknown {
  const { jsonSchema } = (schema?.["~standard"] ?? {}) as JsonSchemas;
  try {
    const found = jsonSchema?.[side]({ target: "draft-2020-12" });
    return JSON.stringify(found ?? null).length <= maxSchemaCharacters ? found : undefined;
  } catch {
    // Some types cannot be expressed in JSON Schema.
    return undefined;
  }
}
