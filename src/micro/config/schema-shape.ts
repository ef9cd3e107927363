// Describes the input of a schema: the names of its fields and their types. Standard Schema has no
// introspection, so this reads the fields of zod and valibot, and the JSON Schema of other libraries.
// It runs no refinement or transform. A part that it does not understand accepts anything.

import type { StandardJSONSchemaV1 } from "@standard-schema/spec";

/** One form of input that a schema accepts. A union has several. */
export interface Shape {
  /** The result of `typeof`, or "array", "null", "literal" or "any". */
  readonly type: string;
  /** True if the schema converts other types itself. */
  readonly isCoerced?: boolean | undefined;
  /** The values of a literal or an enumeration. */
  readonly values?: readonly unknown[];
  /** The schemas of an object's fields. */
  readonly fields?: Fields | undefined;
  /** The schema of an array's items, or of the undeclared names that an object keeps. */
  readonly rest?: unknown;
}

type Fields = Readonly<Record<string, unknown>>;

/** Ends the descent into a schema that wraps itself. */
const maxWrappers = 16;
const scalarTypes: readonly string[] = ["string", "number", "boolean", "bigint", "null"];
const anything: readonly Shape[] = [{ type: "any" }];

/** Lists the forms that a Standard Schema or a JSON Schema accepts. An absent schema accepts none. */
export function shapesOf(schema: unknown, depth = 0): readonly Shape[] {
  if (!schema) return [];
  if (depth > maxWrappers) return anything;
  const inner = (one: unknown) => shapesOf(one, depth + 1);
  const parts = schema as Fields;
  const standard = (schema as Partial<StandardJSONSchemaV1>)["~standard"];
  if (standard === undefined) return shapesOfJson(parts, inner);
  if (standard.vendor === "zod" || standard.vendor === "valibot")
    return shapesOfDefinition((parts.def ?? parts._def ?? parts) as Fields, inner);
  try {
    // The fallback makes ArkType describe a refined type by its base instead of throwing.
    const libraryOptions = { fallback: ({ base }: Fields) => base };
    return inner(standard.jsonSchema.input({ target: "draft-2020-12", libraryOptions }));
  } catch {
    return anything;
  }
}

/** Reads a definition of zod 3, zod 4 or valibot, which differ mainly in the names of their fields. */
function shapesOfDefinition(parts: Fields, inner: typeof shapesOf): readonly Shape[] {
  const type = String(parts.typeName ?? parts.type)
    .replace(/^Zod/, "")
    .toLowerCase();
  const isPreprocessed = (parts.effect as Fields | undefined)?.type === "preprocess";
  const wrapped = parts.innerType ?? parts.wrapped ?? parts.in ?? parts.schema;
  if (wrapped) return isPreprocessed ? anything : inner(wrapped);
  if (scalarTypes.includes(type)) return [{ type, isCoerced: parts.coerce === true }];
  switch (type) {
    case "object":
    case "strict_object":
    case "loose_object":
    case "object_with_rest": {
      const { shape = parts.entries } = parts;
      const isLoose = type === "loose_object" || parts.unknownKeys === "passthrough";
      const fields = (typeof shape === "function" ? shape() : shape) as Fields;
      return [{ type: "object", fields, rest: isLoose || (parts.catchall ?? parts.rest) }];
    }
    case "record":
      return [{ type: "object", rest: parts.valueType ?? parts.value }];
    case "array":
      return [{ type, rest: parts.element ?? parts.item ?? parts.type }];
    case "literal":
    case "enum":
    case "picklist": {
      const values = parts.values ?? parts.entries ?? parts.options;
      return [{ type: "literal", values: Object.values(values ?? [parts.literal ?? parts.value]) }];
    }
    case "union":
    case "discriminatedunion":
    case "variant":
    case "intersect":
      return (parts.options as unknown[]).flatMap(inner);
    case "intersection":
      return [parts.left, parts.right].flatMap(inner);
    case "never":
    case "undefined":
      return [];
    default:
      return anything;
  }
}

function shapesOfJson(parts: Fields, inner: typeof shapesOf): readonly Shape[] {
  const options = parts.anyOf ?? parts.oneOf;
  if (Array.isArray(options)) return options.flatMap(inner);
  const values = parts.const === undefined ? parts.enum : [parts.const];
  if (Array.isArray(values)) return [{ type: "literal", values }];
  return [parts.type ?? "any"].flat().map((type) => ({
    type: type === "integer" ? "number" : String(type),
    fields: parts.properties as Fields | undefined,
    rest: parts.items ?? parts.additionalProperties ?? true,
  }));
}

/** Returns the forms of the value at `path`. There are none if the schema drops or refuses it. */
export function shapesAt(root: readonly Shape[], path: readonly string[]): readonly Shape[] {
  const childOf = ({ type, fields = {}, rest }: Shape, name: string) => {
    if (type !== "object") return type === "any" ? anything : [];
    return shapesOf(Object.hasOwn(fields, name) ? fields[name] : rest);
  };
  return path.reduce((shapes, name) => shapes.flatMap((one) => childOf(one, name)), root);
}

/** Reports whether `value` has one of the types. It does not inspect the fields of an object. */
export function hasShape(shapes: readonly Shape[], value: unknown): boolean {
  return shapes.some(({ type, values, rest }) => {
    if (type === "any") return true;
    if (!Array.isArray(value)) return values?.includes(value) ?? type === typeof value;
    return type === "array" && value.every((item) => hasShape(shapesOf(rest), item));
  });
}
