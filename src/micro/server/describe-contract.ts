// What the registry tells of a service, so that people, gateways and tools can call it without its contract.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import type { Contract, Endpoint } from "../contract/contract.ts";
import type { EndpointRecord } from "../registry/registry.ts";

/** Of one schema as JSON; longer ones are left out, since every watcher gets them. */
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

/** Many schema libraries tell it of themselves, though not in the types of the standard's first version. */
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
    // There are types that JSON schema has no form for.
    return undefined;
  }
}
