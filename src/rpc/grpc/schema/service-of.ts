// Services as protoc-gen-es writes them (@bufbuild/protobuf 2, `GenService`), as this library wants them. The
// functions that make and read messages are the caller's: so the generated code and its package stay one version.

import type * as Protobuf from "@bufbuild/protobuf";
import type { BinaryWriter } from "@bufbuild/protobuf/wire";
import type { FileInit } from "../../../wire/file-descriptors.ts";
import { messageWriter } from "../../../wire/message-writer.ts";
import type { MessageType } from "../types.ts";

/** What is needed of the package; `import * as protobuf from "@bufbuild/protobuf"` has it. */
export type ProtobufFunctions = Pick<typeof Protobuf, "create" | "fromBinary" | "toBinary">;

export interface GeneratedMethod {
  readonly name: string;
  readonly methodKind: "unary" | "server_streaming" | "client_streaming" | "bidi_streaming";
  readonly input: Protobuf.DescMessage;
  readonly output: Protobuf.DescMessage;
}

export interface GeneratedFile {
  readonly name: string;
  readonly proto: unknown;
  readonly dependencies: readonly GeneratedFile[];
}

/** The part of a `GenService` that is used. */
export interface GeneratedService {
  readonly typeName: string;
  readonly file: GeneratedFile;
  readonly method: Readonly<Record<string, GeneratedMethod>>;
}

export interface GeneratedType<Schema extends Protobuf.DescMessage>
  extends MessageType<Protobuf.MessageShape<Schema>> {
  fromPartial(init: Protobuf.MessageInitShape<Schema>): Protobuf.MessageShape<Schema>;
}

export interface AdaptedMethod<Method extends GeneratedMethod> {
  readonly name: string;
  readonly requestType: GeneratedType<Method["input"]>;
  readonly requestStream: Method["methodKind"] extends "client_streaming" | "bidi_streaming"
    ? true
    : false;
  readonly responseType: GeneratedType<Method["output"]>;
  readonly responseStream: Method["methodKind"] extends "server_streaming" | "bidi_streaming"
    ? true
    : false;
}

/** A `ServiceDefinition` with the types of the generated service. */
export interface AdaptedService<Service extends GeneratedService> {
  readonly fullName: string;
  readonly methods: {
    readonly [Name in keyof Service["method"]]: AdaptedMethod<Service["method"][Name]>;
  };
  readonly files: () => readonly FileInit[];
}

/** For `server.addService` and `createClient`: `serviceOf(EchoService, protobuf)`. */
export function serviceOf<Service extends GeneratedService>(
  service: Service,
  protobuf: ProtobufFunctions,
): AdaptedService<Service> {
  const methods: Record<string, unknown> = {};
  for (const [key, method] of Object.entries(service.method)) {
    const kind = method.methodKind;
    methods[key] = {
      name: method.name,
      requestType: codecOf(method.input, protobuf),
      requestStream: kind === "client_streaming" || kind === "bidi_streaming",
      responseType: codecOf(method.output, protobuf),
      responseStream: kind === "server_streaming" || kind === "bidi_streaming",
    };
  }
  return {
    fullName: service.typeName,
    methods: methods as AdaptedService<Service>["methods"],
    files: () => filesOf(service.file),
  };
}

function codecOf<Schema extends Protobuf.DescMessage>(
  schema: Schema,
  protobuf: ProtobufFunctions,
): GeneratedType<Schema> {
  const { create, fromBinary, toBinary } = protobuf;
  // Who gives functions one by one may have put others in their place.
  const isWholePackage = Symbol.toStringTag in protobuf || "__esModule" in protobuf;
  const write = isWholePackage ? messageWriter(schema) : undefined;
  return {
    encode: (message, writer?: BinaryWriter) =>
      write?.(message, writer) ?? { finish: () => toBinary(schema, message) },
    decode: (bytes) => fromBinary(schema, bytes),
    fromPartial: (init) => create(schema, init),
  };
}

/** The file and all that it imports. */
function filesOf(file: GeneratedFile): readonly FileInit[] {
  const found = new Map<string, FileInit>();
  const visit = (one: GeneratedFile): void => {
    if (found.has(one.name)) return;
    found.set(one.name, one.proto as FileInit);
    for (const dependency of one.dependencies) visit(dependency);
  };
  visit(file);
  return [...found.values()];
}
