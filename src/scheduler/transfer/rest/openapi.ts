// Generates the OpenAPI document from the schemas that validate requests. A schema with an id
// becomes a referenced component.

import type { FastifyDynamicSwaggerOptions } from "@fastify/swagger";
import { z } from "zod";
import * as api from "../../commands/api/api.ts";
import * as appApi from "../../commands/api/app-api.ts";
import * as monitoringApi from "../../commands/api/monitoring-api.ts";
import * as operationsApi from "../../commands/api/operations-api.ts";
import * as workerRequests from "../../commands/api/worker-requests.ts";

type Json = Readonly<Record<string, unknown>>;

const componentsPath = "#/components/schemas/";

/** Options for @fastify/swagger, which collects the routes. */
export const documentOptions: FastifyDynamicSwaggerOptions = {
  openapi: {
    openapi: "3.1.0",
    info: {
      title: "Portal Transfer",
      version: "1.0.0",
      description:
        "Keeps processes running on many machines. Errors are JSON with `code`, `message` and `hint`. Times are milliseconds since 1970.",
    },
    tags: [
      { name: "workers", description: "The programs to run" },
      { name: "agents", description: "The machines that run workers" },
      { name: "events", description: "Past events and live changes" },
    ],
    components: {
      securitySchemes: {
        session: { type: "apiKey", in: "cookie", name: "portal-session" },
        token: { type: "http", scheme: "bearer" },
        password: { type: "http", scheme: "basic" },
      },
    },
    // Any one scheme is sufficient. None is needed if authentication is off.
    security: [{}, { session: [] }, { token: [] }, { password: [] }],
  },
  transform: ({ schema, url }) => {
    const parts = Object.entries(schema ?? {}).map(([part, value]) => {
      if (part !== "response") return [part, documented(value, "input")];
      const byStatus = Object.entries(value as Json);
      const replies = byStatus.map(([status, one]) => {
        const description = meanings[status] ?? "The request succeeded.";
        return [status, { description, ...(documented(one, "output") as Json) }];
      });
      return [part, Object.fromEntries(replies)];
    });
    return { schema: Object.fromEntries(parts), url };
  },
  transformObject: (document) => {
    if (!("openapiObject" in document)) return document.swaggerObject;
    const { openapiObject } = document;
    const schemas = components({
      ...api,
      ...appApi,
      ...monitoringApi,
      ...operationsApi,
      ...workerRequests,
    });
    return { ...openapiObject, components: { ...openapiObject.components, schemas } } as never;
  },
};

const meanings: Readonly<Record<string, string>> = {
  "201": "The resource was created.",
  "202": "The request was stored, and is carried out afterwards.",
  "4xx": "The request was rejected. `code`, `message` and `hint` explain why.",
  "5xx": "The store is unavailable, or Transfer had an internal error.",
};

function documented(value: unknown, io: "input" | "output"): unknown {
  return value instanceof z.ZodType ? jsonSchema(value, io) : value;
}

/**
 * Converts a schema to JSON Schema. Fields with defaults are optional for "input" and required for
 * "output".
 */
function jsonSchema(schema: z.ZodType, io: "input" | "output"): Json {
  const id = schema.meta()?.id;
  if (typeof id === "string") return { $ref: `${componentsPath}${id}` };
  return withoutDialect(z.toJSONSchema(schema, { io, unrepresentable: "any" }));
}

/** Returns the JSON Schema of every schema that has an id, keyed by that id. */
function components(schemas: Readonly<Record<string, unknown>>): Record<string, Json> {
  const registries = { input: z.registry<{ id: string }>(), output: z.registry<{ id: string }>() };
  for (const schema of Object.values(schemas)) {
    if (!(schema instanceof z.ZodType)) continue;
    const id = schema.meta()?.id;
    if (typeof id !== "string") continue;
    registries[id.endsWith("Request") ? "input" : "output"].add(schema, { id });
  }
  const uri = (id: string) => `${componentsPath}${id}`;
  const parts = (["input", "output"] as const).map(
    (io) => z.toJSONSchema(registries[io], { io, uri, unrepresentable: "any" }).schemas,
  );
  return Object.fromEntries(
    Object.entries(Object.assign({}, ...parts)).map(([id, schema]) => [
      id,
      withoutDialect(schema as Json),
    ]),
  );
}

function withoutDialect({ $schema: _, $id: __, id: ___, ...schema }: Json): Json {
  return schema;
}
