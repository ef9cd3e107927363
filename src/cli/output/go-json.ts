// Encodes JSON as Go's encoder does. 64-bit integers are bare digits, bytes are base64, and `<`,
// `>` and `&` are escaped in strings. Fields keep their order, and undefined fields are omitted.

export type GoJson =
  | string
  | number
  | bigint
  | boolean
  | null
  | undefined
  | Uint8Array
  | readonly GoJson[]
  | GoStruct;

export type GoStruct = { readonly [field: string]: GoJson };

export function goJson(value: GoJson): string {
  switch (typeof value) {
    case "string":
      return quote(value);
    case "number":
    case "bigint":
    case "boolean":
      return String(value);
    case "undefined":
      return "null";
    default:
      return value === null ? "null" : structure(value);
  }
}

function structure(value: Uint8Array | readonly GoJson[] | GoStruct) {
  if (value instanceof Uint8Array) return `"${Buffer.from(value).toString("base64")}"`;
  if (isList(value)) return `[${value.map(goJson).join(",")}]`;
  const fields: string[] = [];
  for (const name in value) {
    if (value[name] !== undefined) fields.push(`"${name}":${goJson(value[name])}`);
  }
  return `{${fields.join(",")}}`;
}

function isList(value: object): value is readonly GoJson[] {
  return Array.isArray(value);
}

/** Emulates Go's `omitempty`, which drops zero, false, and empty strings, bytes and lists. */
export function omitEmpty(fields: GoStruct): GoStruct {
  const kept: Record<string, GoJson> = {};
  for (const name in fields) {
    const value = fields[name];
    const isEmpty = value instanceof Uint8Array || Array.isArray(value) ? !value.length : !value;
    // The field keeps its position, in case the caller overrides it.
    kept[name] = isEmpty ? undefined : value;
  }
  return kept;
}

const escapes: Readonly<Record<string, string>> = {
  "<": "\\u003c",
  ">": "\\u003e",
  "&": "\\u0026",
  "\u2028": "\\u2028",
  "\u2029": "\\u2029",
};

function quote(text: string): string {
  return JSON.stringify(text).replace(/[<>&\u2028\u2029]/g, (char) => escapes[char] as string);
}
