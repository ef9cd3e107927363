// Checks the text of a portal.yaml against the published JSON Schema, as an editor does.

import { createRequire } from "node:module";
import { Ajv } from "ajv";
import { parse } from "yaml";

export const publishedSchema: object = createRequire(import.meta.url)(
  "portal-kv/portal.schema.json",
);

const ajv = new Ajv({
  allowUnionTypes: true,
  keywords: ["errorMessage"],
  code: { optimize: false },
});
const validate = ajv.compile(publishedSchema);

/** Returns the mistakes in a file's text or parsed content, or an empty string. */
export function schemaErrors(file: string | object): string {
  const data: unknown = typeof file === "string" ? parse(file, { merge: true }) : file;
  return validate(data) ? "" : ajv.errorsText(validate.errors);
}
