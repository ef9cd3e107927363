// Lists the fields of a JSON Schema, and formats them as a table.
import { z } from "zod";
import { code, prose, table } from "./markdown.mjs";

/** Returns the JSON Schema of an object's input, in a draft that yaml-language-server supports. */
export function inputSchema(validator) {
  // The copy has no id, which would turn the result into a reference.
  return z.toJSONSchema(z.strictObject(validator.shape), { io: "input", target: "draft-7" });
}

/** Lists the fields at every depth as `{ path, schema, isRequired }`. NAME is any key of a map. */
export function fieldsOf(parent, prefix = "") {
  return formsOf(parent).flatMap(
    ({ properties = {}, required = [], additionalProperties, items }) => [
      ...Object.entries(properties).flatMap(([name, schema]) => [
        { path: prefix + name, schema, isRequired: !parent.anyOf && required.includes(name) },
        ...fieldsOf(schema, `${prefix}${name}.`),
      ]),
      ...(additionalProperties ? fieldsOf(additionalProperties, `${prefix}NAME.`) : []),
      ...(items ? fieldsOf(items, prefix) : []),
    ],
  );
}

/** Returns the alternatives of a union, or else the schema itself. */
export function formsOf(schema) {
  return schema.anyOf?.flatMap(formsOf) ?? [schema];
}

export function missingDescriptions(fields, owner) {
  return fields
    .filter(({ schema }) => !explain(schema).text)
    .map(
      ({ path }) => `The field ${path} of ${owner} has no description. Add one with .describe().`,
    );
}

/** Splits off the default. One that the description states overrides that of the validator. */
export function explain({ description = "", default: value }) {
  const [text, stated] = description.split(/ ?Default: (.*)\.$/);
  const plain = value === undefined || typeof value === "object" ? "" : code(String(value));
  return { text, defaultText: stated ?? plain, isStated: stated !== undefined };
}

/** `links` maps a field's path to the page that explains it. */
export function fieldTable(fields, links = {}, heading = "Field") {
  const rows = fields.map(({ path, schema, isRequired }) => {
    const { text, defaultText } = explain(schema);
    return [
      links[path] ? `[${code(path)}](${links[path]})` : code(path),
      typeOf(schema),
      isRequired ? "required" : prose(defaultText),
      prose(text),
    ];
  });
  return table([heading, "Type", "Default", "Description"], rows);
}

function typeOf(schema) {
  const names = new Set(
    formsOf(schema).flatMap((form) => {
      const values = "const" in form ? [form.const] : form.enum;
      return values?.map(code) ?? [form.type].flat().map((type) => typeName(type, form));
    }),
  );
  // Where a string is accepted too, a number or boolean is only converted to text.
  if (names.has("string")) for (const name of ["number", "boolean"]) names.delete(name);
  // Collections come last, because "list of string or string" would be ambiguous.
  const sorted = [...names].sort((a, b) => a.includes(" of ") - b.includes(" of "));
  return new Intl.ListFormat("en-GB", { type: "disjunction" }).format(sorted);
}

function typeName(type = "object", { items, additionalProperties, minimum, maximum }) {
  if (type === "array") return `list of ${typeOf(items)}`;
  if (type === "object" && Object.keys(additionalProperties ?? {}).length > 0)
    return `map of ${typeOf(additionalProperties)}`;
  if (minimum === undefined) return type;
  const end = maximum < Number.MAX_SAFE_INTEGER ? ` to ${maximum.toLocaleString("en")}` : "";
  return `${type} from ${minimum.toLocaleString("en")}${end}`;
}
