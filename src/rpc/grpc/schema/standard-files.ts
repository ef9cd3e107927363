// The files that come with protobuf itself (google/protobuf/...), which need not be on the disk. protobufjs has their
// fields under fixed names; here they follow `keepCase`, as all others do.

import type protobuf from "protobufjs";

type Declarations = Record<string, Partial<protobuf.IType>>;

/** What it declares; undefined when it is none of them. */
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

/** Files with editions import these for options that only generators of other languages read. */
export function isForGenerators(name: string): boolean {
  return /^google\/protobuf\/\w+_features\.proto$/.test(name);
}

/** Leaves out what is there: some of the files hold types of others as well. */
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
    // Programs that were written for protobufjs read it by the fixed name.
    fields[name] = { ...field, protoName, options: { ...field.options, secondName: fixed } };
    for (const one of Object.values(oneofs))
      one.oneof = one.oneof.map((member) => (member === fixed ? name : member));
  }
  for (const inner of Object.values(nested)) renamed(inner as Partial<protobuf.IType>, nameOf);
  return type;
}
