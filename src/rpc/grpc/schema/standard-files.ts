// The standard protobuf files (google/protobuf/...), which need not exist on disk. protobufjs gives
// their fields fixed names, so this module renames them to follow `keepCase` like all other fields.

import type protobuf from "protobufjs";

type Declarations = Record<string, Partial<protobuf.IType>>;

/** Returns the declarations of a standard file, or undefined if `name` is not a standard file. */
export async function standardFile(
  name: string,
  library: typeof protobuf,
): Promise<Declarations | undefined> {
  if (!name.startsWith("google/protobuf/")) return undefined;
  const file =
    library.common.get(name) ?? (await import("./packaged-files.ts")).packagedFiles[name];
  const inner = (outer: unknown) => (outer as protobuf.INamespace | undefined)?.nested;
  return inner(inner(inner(file)?.google)?.protobuf) as Declarations | undefined;
}

/**
 * Returns true for the feature files that editions import. Only the code generators of other
 * languages read their options.
 */
export function isForGenerators(name: string): boolean {
  return /^google\/protobuf\/\w+_features\.proto$/.test(name);
}

/**
 * Adds declarations to the root. Existing ones are skipped, because some standard files include the
 * types of others.
 */
export function addDeclarations(
  root: protobuf.Root,
  declarations: Declarations,
  nameOf: (written: string) => string,
): void {
  const folder = root.define("google.protobuf");
  for (const [name, type] of Object.entries(declarations)) {
    if (folder.get(name) === null)
      folder.addJSON({ [name]: renamed(structuredClone(type), nameOf) });
  }
}

function renamed(type: Partial<protobuf.IType>, nameOf: (written: string) => string) {
  const fields: Record<string, protobuf.IField & { protoName?: string }> = type.fields ?? {};
  const { oneofs = {}, nested = {} } = type;
  for (const [fixed, field] of Object.entries(fields)) {
    const { protoName = fixed } = field;
    const name = nameOf(protoName);
    if (name === fixed) continue;
    delete fields[fixed];
    // Keep the fixed name as an alias, for programs that were written for protobufjs.
    fields[name] = { ...field, protoName, options: { ...field.options, secondName: fixed } };
    for (const one of Object.values(oneofs))
      one.oneof = one.oneof.map((member) => (member === fixed ? name : member));
  }
  for (const inner of Object.values(nested)) renamed(inner as Partial<protobuf.IType>, nameOf);
  return type;
}
