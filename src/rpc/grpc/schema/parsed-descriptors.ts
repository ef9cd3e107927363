// Builds file descriptors from parsed .proto files, for server reflection. They match protoc's
// output, except that they omit comments and options that only other tools read.

import type protobuf from "protobufjs";
import type { FileInit } from "../../../wire/file-descriptors.ts";
import { type FileOutline, outlineOf } from "./file-outline.ts";
import type { ParsedFile, ParsedProto } from "./proto-source.ts";

type MessageInit = NonNullable<FileInit["messageType"]>[number];
type FieldInit = NonNullable<FileInit["extension"]>[number];
type EnumInit = NonNullable<FileInit["enumType"]>[number];
type ServiceInit = NonNullable<FileInit["service"]>[number];

/** The values of google.protobuf.FieldDescriptorProto.Type. */
const fieldTypes: Readonly<Record<string, number>> = {
  double: 1,
  float: 2,
  int64: 3,
  uint64: 4,
  int32: 5,
  fixed64: 6,
  fixed32: 7,
  bool: 8,
  string: 9,
  group: 10,
  message: 11,
  bytes: 12,
  uint32: 13,
  enum: 14,
  sfixed32: 15,
  sfixed64: 16,
  sint32: 17,
  sint64: 18,
};
const label = { optional: 1, required: 2, repeated: 3 } as const;
/** The values of google.protobuf.Edition. */
const editions: Readonly<Record<string, number>> = { 2023: 1000, 2024: 1001, 2026: 1002 };
/**
 * The enum values of google.protobuf.FeatureSet. Files with an edition set these features
 * explicitly, while proto2 and proto3 imply them.
 */
const featureValues: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  field_presence: { EXPLICIT: 1, IMPLICIT: 2, LEGACY_REQUIRED: 3 },
  enum_type: { OPEN: 1, CLOSED: 2 },
  repeated_field_encoding: { PACKED: 1, EXPANDED: 2 },
  utf8_validation: { VERIFY: 2, NONE: 3 },
  message_encoding: { LENGTH_PREFIXED: 1, DELIMITED: 2 },
  json_format: { ALLOW: 1, LEGACY_BEST_EFFORT: 2 },
  enforce_naming_style: { STYLE2024: 1, STYLE_LEGACY: 2 },
  default_symbol_visibility: { EXPORT_ALL: 1, EXPORT_TOP_LEVEL: 2, LOCAL_ALL: 3, STRICT: 4 },
};
/** The values of google.protobuf.SymbolVisibility. */
const visibilities: Readonly<Record<string, number>> = { local: 1, export: 2 };
const keptOptions = ["allow_alias", "deprecated", "packed"];

export function describeFiles(parsed: ParsedProto, library: typeof protobuf): FileInit[] {
  return parsed.files.map((file) => new FileWriter(parsed.root, file, library).write());
}

class FileWriter {
  readonly #root: protobuf.Root;
  readonly #file: ParsedFile;
  readonly #outline: FileOutline;
  readonly #protobuf: typeof protobuf;

  constructor(root: protobuf.Root, file: ParsedFile, library: typeof protobuf) {
    this.#root = root;
    this.#file = file;
    this.#outline = outlineOf(file.text, library);
    this.#protobuf = library;
  }

  write(): FileInit {
    const { Type, Enum, Service, Field } = this.#protobuf;
    const { name, packageName, imports } = this.#file;
    const { publicImports, syntax, features } = this.#outline;
    const dependency = [...new Set(imports.values())];
    const publicNames = new Set([...publicImports].map((written) => imports.get(written)));
    const messageType: MessageInit[] = [];
    const enumType: EnumInit[] = [];
    const service: ServiceInit[] = [];
    const extension: FieldInit[] = [];
    const scope = packageName === "" ? this.#root : this.#root.define(packageName);
    for (const one of scope.nestedArray) {
      if (one.filename !== name) continue;
      if (one instanceof Type) messageType.push(this.#message(one));
      else if (one instanceof Enum) enumType.push(this.#enum(one));
      else if (one instanceof Service) service.push(this.#service(one));
      else if (one instanceof Field) extension.push(this.#field(one));
    }
    return {
      name,
      package: packageName,
      dependency,
      publicDependency: dependency.flatMap((one, index) => (publicNames.has(one) ? [index] : [])),
      messageType,
      enumType,
      service,
      extension,
      ...(syntax === "proto3" && { syntax }),
      ...(this.#hasEdition && { syntax: "editions", edition: editions[syntax] as number }),
      ...this.#options({ features }),
    };
  }

  get #hasEdition(): boolean {
    return /^\d/.test(this.#outline.syntax);
  }

  #message(type: protobuf.Type): MessageInit {
    const { Type, Enum, Field, MapField } = this.#protobuf;
    const nestedType: MessageInit[] = [];
    const enumType: EnumInit[] = [];
    const extension: FieldInit[] = [];
    for (const one of type.nestedArray) {
      if (one instanceof Type) nestedType.push(this.#message(one));
      else if (one instanceof Enum) enumType.push(this.#enum(one));
      else if (one instanceof Field) extension.push(this.#field(one));
    }
    // protobufjs also lists extensions that are declared elsewhere as fields. Skip those.
    const fields = type.fieldsArray.filter((field) => field.declaringField === null);
    for (const field of fields) {
      if (field instanceof MapField) nestedType.push(this.#mapEntry(field));
    }
    return {
      name: type.name,
      nestedType,
      enumType,
      extension,
      field: fields.map((field) => this.#field(field)),
      oneofDecl: oneofsOf(type).map((oneof) => ({ name: this.#oneofName(oneof) })),
      extensionRange: (type.extensions ?? []).map((range) => {
        const [start, end] = range as number[];
        return { start: start as number, end: (end as number) + 1 };
      }),
      ...reservedOf(type.reserved, 1),
      ...this.#optionsOf(type),
      ...visibilityOf(type),
    };
  }

  #field(field: protobuf.Field): FieldInit {
    const isGroup = field.delimited && !this.#hasEdition;
    const name = isGroup ? field.name.toLowerCase() : (field.protoName ?? field.name);
    const isRepeated = field.repeated || field.map;
    const isRequired = field.required && !this.#hasEdition;
    const owner = field.parent;
    const oneofs =
      field.partOf && !field.extend && owner instanceof this.#protobuf.Type ? oneofsOf(owner) : [];
    const oneofIndex = field.partOf === null ? -1 : oneofs.indexOf(field.partOf);
    const extendee = field.extensionField?.parent?.fullName ?? field.extend;

    return {
      name,
      number: field.id,
      jsonName: isGroup ? name : (field.jsonName ?? field.name),
      label: isRepeated ? label.repeated : isRequired ? label.required : label.optional,
      ...(field.map
        ? { type: fieldTypes.message as number, typeName: `${owner?.fullName}.${entryName(name)}` }
        : this.#typeOf(field.type, field.resolvedType)),
      ...(isGroup && { type: fieldTypes.group as number }),
      ...(oneofIndex >= 0 && { oneofIndex }),
      ...(field.partOf?.isProto3Optional && { proto3Optional: true }),
      ...(extendee !== undefined && { extendee }),
      ...(field.options?.default !== undefined && { defaultValue: defaultText(field) }),
      ...this.#optionsOf(field),
    };
  }

  #oneofName({ name, isProto3Optional, fieldsArray }: protobuf.OneOf): string {
    return isProto3Optional
      ? `_${fieldsArray[0]?.protoName}`
      : (this.#outline.oneofNames.get(name) ?? name);
  }

  /**
   * Returns a declaration's own options. protobufjs copies file-level features to every top-level
   * declaration, where most are not allowed, so they are removed again.
   */
  #optionsOf({ options = {}, parent }: protobuf.ReflectionObject) {
    const ofFile = parent instanceof this.#protobuf.Type ? {} : this.#outline.features;
    const own = Object.entries(options.features ?? {}).filter(
      ([name, value]) => ofFile[name] !== value,
    );
    return this.#options({ ...options, features: Object.fromEntries(own) });
  }

  #options(declared: Readonly<Record<string, unknown>> = {}): { options?: object } {
    const { camelCase } = this.#protobuf.util;
    const features = Object.entries(declared.features ?? {})
      .map(([name, value]) => [camelCase(name), featureValues[name]?.[value]])
      .filter(([, number]) => number !== undefined);
    const options = keptOptions
      .filter((name) => name in declared)
      .map((name) => [camelCase(name), declared[name]]);
    if (features.length > 0) options.push(["features", Object.fromEntries(features)]);
    return options.length > 0 ? { options: Object.fromEntries(options) } : {};
  }

  #typeOf(type: string, resolved: protobuf.ReflectionObject | null) {
    if (resolved === null) return { type: fieldTypes[type] as number };
    const isEnum = resolved instanceof this.#protobuf.Enum;
    return { type: fieldTypes[isEnum ? "enum" : "message"] as number, typeName: resolved.fullName };
  }

  /**
   * Builds the entry message of a map field. On the wire, a map is a repeated message with a key
   * and a value.
   */
  #mapEntry(field: protobuf.MapField): MessageInit {
    const key = { name: "key", jsonName: "key", number: 1, label: label.optional };
    const value = this.#typeOf(field.type, field.resolvedType);
    return {
      name: entryName(field.protoName ?? field.name),
      field: [
        { ...key, type: fieldTypes[field.keyType] as number },
        { name: "value", jsonName: "value", number: 2, label: label.optional, ...value },
      ],
      options: { mapEntry: true },
    };
  }

  #enum(type: protobuf.Enum): EnumInit {
    const value = Object.entries(type.values).map(([name, number]) => ({
      name,
      number,
      ...this.#options(type.valuesOptions?.[name]),
    }));
    return {
      name: type.name,
      value,
      ...this.#optionsOf(type),
      ...visibilityOf(type),
      ...reservedOf(type.reserved, 0),
    };
  }

  #service(service: protobuf.Service): ServiceInit {
    const method = service.methodsArray.map((one) => ({
      name: one.name,
      inputType: one.resolvedRequestType?.fullName ?? one.requestType,
      outputType: one.resolvedResponseType?.fullName ?? one.responseType,
      clientStreaming: one.requestStream === true,
      serverStreaming: one.responseStream === true,
      ...this.#optionsOf(one),
    }));
    return { name: service.name, method, ...this.#optionsOf(service) };
  }
}

function visibilityOf(type: protobuf.Type | protobuf.Enum) {
  const visibility = visibilities[(type as { visibility?: string }).visibility ?? ""];
  return visibility === undefined ? {} : { visibility };
}

/**
 * Formats a default value for a descriptor, using C notation for infinity, NaN and byte escapes.
 */
function defaultText({ options, long, bytes, typeDefault }: protobuf.Field): string {
  const value = options?.default;
  if (long) return String(typeDefault);
  if (typeof value === "number")
    return String(value).replace("Infinity", "inf").replace("NaN", "nan");
  if (!bytes) return String(value);
  const escaped = (byte: string) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`;
  return Buffer.from(value)
    .toString("latin1")
    .replace(/[^ -~]|\\/g, escaped);
}

/**
 * Converts reserved names and ranges. `endOffset` is 1 for messages, whose ranges have an exclusive
 * end, and 0 for enums.
 */
function reservedOf(reserved: readonly (number[] | string)[] | undefined, endOffset: number) {
  const reservedName = (reserved ?? []).filter((one) => typeof one === "string");
  const ranges = (reserved ?? []).filter((one) => typeof one !== "string");
  const reservedRange = ranges.map(([start, end]) => ({
    start: start as number,
    end: (end as number) + endOffset,
  }));
  return { reservedName, reservedRange };
}

/** Returns a message's oneofs, with the synthetic oneofs of proto3 optional fields last. */
function oneofsOf(type: protobuf.Type): protobuf.OneOf[] {
  const { oneofsArray } = type;
  return [
    ...oneofsArray.filter((oneof) => !oneof.isProto3Optional),
    ...oneofsArray.filter((oneof) => oneof.isProto3Optional),
  ];
}

/**
 * Returns the name of a map field's entry message. For example, first_name becomes FirstNameEntry.
 */
function entryName(field: string): string {
  return `${field.replace(/(?:^|_+)([a-z0-9])/gi, (_, letter: string) => letter.toUpperCase())}Entry`;
}
