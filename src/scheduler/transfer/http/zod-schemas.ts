// Connects zod to fastify for request validation. Responses are not validated at runtime, because
// the views are statically typed.

import type { FastifySchemaCompiler, FastifyTypeProvider } from "fastify";
import type { FastifySerializerCompiler } from "fastify/types/schema.js";
import type { z } from "zod";
import { check } from "../../shared/model/check.ts";

export interface ZodTypes extends FastifyTypeProvider {
  validator: this["schema"] extends z.ZodType ? z.output<this["schema"]> : unknown;
}

const parts: Readonly<Record<string, string>> = {
  body: "The body",
  querystring: "The query",
  params: "The path",
  headers: "The headers",
};

export const zodValidator: FastifySchemaCompiler<z.ZodType> =
  ({ schema, httpPart }) =>
  (data) => {
    try {
      // Treat a missing body as an empty object.
      return { value: check(schema, data ?? {}, parts[httpPart ?? ""] ?? "The request") };
    } catch (error) {
      return { error: error as Error };
    }
  };

export const plainSerializer: FastifySerializerCompiler<z.ZodType> = () => JSON.stringify;
