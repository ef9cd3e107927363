// Finds the parts of an object schema by path. Standard Schema has no introspection, so this relies on
// the public fields of zod (`shape`, `def`) and valibot (`entries`, `wrapped`).

interface Parts {
  readonly shape?: Readonly<Record<string, unknown>>;
  readonly entries?: Readonly<Record<string, unknown>>;
  readonly wrapped?: unknown;
  readonly def?: { readonly innerType?: unknown };
}

/** Returns the schemas that `root` applies to the value at a dotted path, outermost first. */
export function schemasAt(root: unknown, path: string): readonly unknown[] {
  let schemas = unwrapped(root);
  for (const name of path === "" ? [] : path.split(".")) {
    const innermost = schemas.at(-1);
    schemas = unwrapped((innermost?.shape ?? innermost?.entries)?.[name]);
  }
  return schemas;
}

/** Lists a schema and the schemas that it wraps in order to add a default or make them optional. */
function unwrapped(schema: unknown): readonly Parts[] {
  if (schema === undefined || schema === null) return [];
  const parts = schema as Parts;
  return [parts, ...unwrapped(parts.def?.innerType ?? parts.wrapped)];
}
