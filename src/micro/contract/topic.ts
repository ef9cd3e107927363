// A topic is a name with an optional schema for its messages.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { checkSchema } from "./check-message.ts";

export interface Topic<Value = unknown> {
  readonly name: string;
  /** The schema that receivers validate messages against. */
  readonly schema?: StandardSchemaV1<unknown, Value>;
}

/**
 * Defines a typed topic, for example `defineTopic("user.created", z.object({ id: z.string() }))`.
 */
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
