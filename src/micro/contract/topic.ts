// What is published: a name, and the schema of its messages where there is one.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { checkSchema } from "./check-message.ts";

export interface Topic<Value = unknown> {
  readonly name: string;
  /** Whoever receives a message checks it. */
  readonly schema?: StandardSchemaV1<unknown, Value>;
}

/** `defineTopic("user.created", z.object({ id: z.string() }))`. */
export function defineTopic<Schema extends StandardSchemaV1>(
  name: string,
  schema: Schema,
): Topic<StandardSchemaV1.InferOutput<Schema>> {
  checkSchema(`The schema of ${name}`, schema);
  return {
    name,
    schema: schema as StandardSchemaV1<unknown, StandardSchemaV1.InferOutput<Schema>>,
  };
}
