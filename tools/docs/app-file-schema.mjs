// Generates portal.schema.json from the validators of portal.yaml and of a worker.
//
// The schema must accept the files that Portal accepts. It therefore omits the rules that involve
// several fields, and lets every process have the fields of the main one. file-schema.test.ts
// compares it with the validators.
import { createRequestSchema } from "../../dist/src/scheduler/commands/api/worker-requests.js";
import {
  extensionKeys,
  fileSchema,
  reservedFields,
  shortForms,
  siteShape,
  workerFields,
} from "../../dist/src/scheduler/commands/app-file/file-schema.js";
import { typedEntrySchema } from "../../dist/src/scheduler/commands/app-file/keep-entries.js";
import { textKeys } from "../../dist/src/scheduler/commands/app-file/scalar-text.js";
import {
  processSchema,
  workerSpecSchema,
} from "../../dist/src/scheduler/shared/model/worker-spec.js";
import { explain, formsOf, inputSchema } from "./schema-fields.mjs";

const worker = inputSchema(createRequestSchema).properties;
const otherProcess = inputSchema(processSchema).properties;
const { command } = worker.run.anyOf[0].properties;
const string = { type: "string" };
/** YAML reads some unquoted texts as numbers or booleans. */
const unquoted = { type: ["number", "boolean"] };

export function appFileSchema() {
  const keys = topLevelKeys();
  const process = { $ref: "#/definitions/process" };
  const web = {
    description: "The main process. It must listen on the port in `PORT`.",
    allOf: [process],
  };
  keys.processes = { ...keys.processes, properties: { web }, additionalProperties: process };
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    $comment: "Generated from the code by `npm run docs`. Do not edit.",
    ...forEditors(settingsOf(keys)),
    if: { required: ["static"] },
    else: { required: ["processes"] },
    definitions: {
      process: forEditors({
        ...settingsOf(processKeys()),
        type: ["object", "string", "array", "null"],
        items: command.items,
      }),
    },
  };
}

/** Returns the schema of each top-level key. */
export function topLevelKeys() {
  const keys = inputSchema(fileSchema).properties;
  for (const [key, field] of Object.entries(workerFields)) keys[key] = worker[field];
  for (const [key, validator] of Object.entries(siteShape)) {
    const field = { ...worker.site.properties[key], ...keys[key] };
    const expandsString = validator.parse("text") !== "text";
    keys[key] = expandsString ? either(field, field.items ?? string) : field;
  }
  keys.keep = {
    ...keys.keep,
    description: `${keys.keep.description} \`{ file: PATH }\` or \`{ directory: PATH }\` states the type of a path.`,
    items: { anyOf: [keys.keep.items, ...typedEntrySchema.options.map(entryForm)] },
  };
  keys.app = either({ ...keys.app, ...string }, unquoted);
  keys.environment = { ...worker.environment, description: keys.environment.description };
  keys.processes.additionalProperties = either(string, { type: "object" });
  return keys;
}

function entryForm(validator) {
  const { $schema: _, ...form } = inputSchema(validator);
  return form;
}

/** Returns the schema of each key of the main process. */
export function processKeys() {
  const keys = Object.fromEntries(
    Object.entries(worker).filter(([key]) => !reservedFields.test(key)),
  );
  for (const [key, field] of Object.entries(keys))
    if (!(key in otherProcess))
      keys[key] = {
        ...field,
        description: `Only the main process can set this. ${field.description}`,
      };
  for (const [key, description] of Object.entries(shortForms))
    keys[key] = either({ ...string, description }, ...(keys[key] ? [keys[key]] : []));
  return {
    ...keys,
    run: either(keys.run, unquoted, command),
    // These two have other defaults than in a worker file.
    kind: otherProcess.kind,
    count: inputSchema(workerSpecSchema).properties.count,
  };
}

/** Returns a union, which has the description and the default of its first member. */
function either(...schemas) {
  const [{ description, default: value }] = schemas;
  const anyOf = schemas.flatMap(formsOf).map(({ description: _, default: __, ...form }) => form);
  return { description, default: value, anyOf };
}

/** At the top level and in a process, a key without a value counts as omitted, whatever its name. */
function settingsOf(keys) {
  const orNull = (field) => ({
    ...withTypeList(either(field, { type: "null" })),
    ...(field.enum && { enum: [...field.enum, null] }),
  });
  return {
    type: "object",
    properties: mapValues(keys, orNull),
    patternProperties: { [extensionKeys.source]: {} },
    // Editors show `errorMessage` instead of asking for null.
    additionalProperties: { type: "null", errorMessage: "Unknown setting." },
  };
}

/**
 * Turns a union into one schema with several types, because editors often report the mistakes of
 * the wrong alternative. This is equivalent, since each keyword applies only to its own type.
 */
function withTypeList({ anyOf, ...notes }) {
  const objects = anyOf.filter(({ type }) => type === "object").map(({ type: _, ...form }) => form);
  return Object.assign(
    notes,
    ...anyOf.filter(({ type }) => type !== "object"),
    objects.length > 1 ? { anyOf: objects } : objects[0],
    { type: [...new Set(anyOf.flatMap(({ type }) => type))] },
  );
}

/** Adapts a schema at every depth to the way in which editors read YAML and show defaults. */
function forEditors(schema) {
  const { text, defaultText, isStated } = explain(schema);
  const { properties, anyOf, propertyNames, additionalProperties: value } = schema;
  return {
    ...schema,
    ...(defaultText && { description: `${text} Default: ${defaultText}.` }),
    // Completion inserts a default, which must be neither conditional nor an empty collection.
    ...((isStated || !defaultText) && { default: undefined }),
    ...(properties && { properties: mapValues(properties, forEditors) }),
    ...(anyOf && { anyOf: anyOf.map(forEditors) }),
    // Editors check the keys as written, which include numbers and the merge key.
    ...(propertyNames && {
      propertyNames: propertyNames.pattern && { pattern: `${propertyNames.pattern}|^<<$` },
    }),
    // `preserveScalarText` also applies to an entry of a map, as in `metadata: { environment: 1 }`.
    ...(value?.type === "string" && {
      patternProperties: { [textKeys.source]: either(value, unquoted) },
    }),
  };
}

function mapValues(object, map) {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(value)]));
}
