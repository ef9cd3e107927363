// Generates the JSON gateway's tables of fields, enum values and methods from the same .proto files
// as the codecs. It includes only the types that a request or response can contain.

/** Returns the TypeScript source. `image` is the JSON output of `buf build`. */
export function jsonTables(image) {
  const messages = new Map();
  const enums = new Map();
  const services = [];
  for (const file of image.file) {
    for (const message of file.messageType ?? []) collect(`${file.package}.`, message);
    for (const one of file.enumType ?? []) enums.set(`${file.package}.${one.name}`, one);
    // The gateway exposes only the services of a member.
    if (!/^(?:etcdserverpb|v3lockpb|v3electionpb|grpc\.health\.v1)$/.test(file.package)) continue;
    for (const service of file.service ?? []) services.push([`${file.package}.`, service]);
  }

  function collect(prefix, message) {
    const name = prefix + message.name;
    messages.set(name, message);
    for (const one of message.enumType ?? []) enums.set(`${name}.${one.name}`, one);
    for (const nested of message.nestedType ?? []) collect(`${name}.`, nested);
  }

  const methodRows = [];
  const wanted = new Set();
  const wantedEnums = new Set();
  const want = (name) => {
    if (wanted.has(name)) return;
    wanted.add(name);
    for (const field of messages.get(name).field ?? []) {
      if (field.type === "TYPE_MESSAGE") want(field.typeName.slice(1));
      if (field.type === "TYPE_ENUM") wantedEnums.add(field.typeName.slice(1));
    }
  };
  for (const [prefix, service] of services) {
    for (const method of service.method) {
      const [request, response] = [method.inputType.slice(1), method.outputType.slice(1)];
      want(request);
      want(response);
      const streams = [method.clientStreaming ?? false, method.serverStreaming ?? false];
      methodRows.push([`/${prefix}${service.name}/${method.name}`, request, response, ...streams]);
    }
  }

  const lines = [
    "// Generated from proto/ by tools/codegen.mjs.",
    "",
    'export type FieldKind = "bool" | "bytes" | "enum" | "int32" | "int64" | "message" | "string" | "uint32" | "uint64";',
    "",
    "/** number, name, name in JSON, kind, repeated, message or enum, oneof. */",
    "export type FieldRow = readonly [number, string, string, FieldKind, boolean, string, string];",
    "",
    "export const messageRows: Readonly<Record<string, readonly FieldRow[]>> = {",
  ];
  for (const name of [...wanted].sort()) {
    lines.push(`  ${JSON.stringify(name)}: [`);
    for (const field of messages.get(name).field ?? []) {
      lines.push(`    ${JSON.stringify(fieldRow(name, field, messages.get(name).oneofDecl))},`);
    }
    lines.push("  ],");
  }
  lines.push("};", "");
  lines.push(
    "export const enumRows: Readonly<Record<string, Readonly<Record<string, number>>>> = {",
  );
  for (const name of [...wantedEnums].sort()) {
    const values = enums.get(name).value.map((value) => [value.name, value.number ?? 0]);
    lines.push(`  ${JSON.stringify(name)}: ${JSON.stringify(Object.fromEntries(values))},`);
  }
  lines.push("};", "");
  lines.push("/** path, request, response, streams of the client, of the server. */");
  lines.push("export type MethodRow = readonly [string, string, string, boolean, boolean];");
  lines.push("", "export const methodRows: readonly MethodRow[] = [");
  for (const row of methodRows) lines.push(`  ${JSON.stringify(row)},`);
  lines.push("];", "");
  return lines.join("\n");
}

const kinds = new Set("bool bytes enum int32 int64 message string uint32 uint64".split(" "));

function fieldRow(message, field, oneofs) {
  const kind = field.type.slice("TYPE_".length).toLowerCase();
  if (!kinds.has(kind))
    throw new Error(`${message}.${field.name}: the JSON codec does not support the type ${kind}`);
  return [
    field.number,
    field.name,
    field.jsonName,
    kind,
    field.label === "LABEL_REPEATED",
    (field.typeName ?? "").slice(1),
    field.oneofIndex === undefined ? "" : oneofs[field.oneofIndex].name,
  ];
}
