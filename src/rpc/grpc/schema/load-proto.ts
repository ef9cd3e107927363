// Loads services from .proto files at run time, without code generation. This suits scripts, tools,
// tests and prototypes. Messages are plain objects without static types.

import { fileURLToPath } from "node:url";
import type protobuf from "protobufjs";
import { hint, Kind } from "../../../base/options/option-rules.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { type Disk, systemDisk } from "../../../io/disk/disk.ts";
import type { FileInit } from "../../../wire/file-descriptors.ts";
import { grpcOptionRules } from "../option-kinds.ts";
import type { MessageType, MethodDefinition, ServiceDefinition } from "../types.ts";
import { OutgoingMessages } from "./outgoing-messages.ts";
import { describeFiles } from "./parsed-descriptors.ts";
import { cannotLoad, ProtoFinder } from "./proto-finder.ts";
import { type ParsedProto, ProtoSource } from "./proto-source.ts";
import { ReceivedMessages } from "./received-messages.ts";
import type { LoadedMessage } from "./well-known.ts";

export type { LoadedMessage };

/** Controls where `loadProto` finds files and how it represents fields. */
export interface LoadProtoOptions {
  /**
   * Directories to search for imports, in order, before the importing file's own directory.
   * Defaults to the directories of the loaded files and their ancestors.
   */
  readonly includeFolders?: readonly string[];
  /**
   * How received 64-bit integers are represented. "number" loses precision above 2^53. Any of the
   * three forms can be sent. Default "bigint".
   */
  readonly longs?: "bigint" | "number" | "string";
  /** How received enum values are represented. Either form can be sent. Default "name". */
  readonly enums?: "name" | "number";
  /**
   * Keeps field names as declared (`first_name`) instead of converting them to camelCase
   * (`firstName`).
   */
  readonly keepCase?: boolean;
  /**
   * How received well-known types are represented. With "plain", a Timestamp becomes a Date, a
   * Struct becomes an object, and so on. Plain values can be sent with either setting. Default
   * "message".
   */
  readonly wellKnown?: "message" | "plain";
  /**
   * How to handle a property of an outgoing message that is not one of its fields. The default,
   * "warn", omits the property and emits one warning per message type.
   */
  readonly unknownFields?: "warn" | "refuse" | "ignore";
  /**
   * File contents keyed by path, for programs that bundle their .proto files. They take precedence
   * over files on disk.
   */
  readonly sources?: Readonly<Record<string, string>>;
}

const optionRules = grpcOptionRules<LoadProtoOptions>(
  "loadProto",
  {
    includeFolders: Kind.listOf(Kind.text),
    longs: Kind.oneOf("bigint", "number", "string"),
    // @grpc/proto-loader uses `enums: String` to request names.
    enums: { ...Kind.oneOf("name", "number", String), wanted: '"name" or "number"' },
    keepCase: Kind.boolean,
    wellKnown: Kind.oneOf("message", "plain"),
    unknownFields: Kind.oneOf("warn", "refuse", "ignore"),
    sources: {
      wanted: "an object whose values are strings",
      accepts: (value) =>
        Kind.object.accepts(value) && Object.values(value as object).every(Kind.text.accepts),
    },
    // Accept the @grpc/proto-loader options for behaviour that is always enabled here.
    ...Object.fromEntries(
      ["arrays", "defaults", "objects", "oneofs"].map((name) => [
        name,
        { ...Kind.oneOf(true), isExact: true },
      ]),
    ),
  },
  { includeDirs: hint("use includeFolders") },
);

/** A method from `loadProto`, whose messages are plain objects without static types. */
export interface LoadedMethod extends MethodDefinition {
  /** The codec of the request messages. */
  readonly requestType: MessageType<LoadedMessage>;
  /** The codec of the response messages. */
  readonly responseType: MessageType<LoadedMessage>;
}

/** A service from `loadProto`, for `GrpcServer.addService` and `createClient`. */
export interface LoadedService extends ServiceDefinition {
  /** The methods, keyed by the names of their handlers and client functions. */
  readonly methods: Readonly<Record<string, LoadedMethod>>;
}

/** The services and message types of the files that `loadProto` has read. */
export interface LoadedProto {
  /** All services, keyed by full name. */
  readonly services: ReadonlyMap<string, LoadedService>;
  /**
   * Returns a service by its full name, or by an unambiguous suffix of it. Throws a StatusError
   * NOT_FOUND if there is no such service.
   */
  service(name: string): LoadedService;
  /**
   * Returns the codec of a message by its full name. Throws a StatusError NOT_FOUND if there is no
   * such message.
   */
  message(name: string): MessageType<LoadedMessage>;
}

/**
 * Loads .proto files and their imports. Rejects with a StatusError that names the file if one is
 * missing or cannot be parsed.
 */
export function loadProto(
  files: string | URL | readonly (string | URL)[],
  options?: LoadProtoOptions,
): Promise<LoadedProto>;
/** @deprecated Use the `sources` option for files that are not on disk. */
export function loadProto(
  files: string | readonly string[],
  options?: LoadProtoOptions,
  dependencies?: {
    /** A replacement for the file system, intended for tests. */
    readonly disk?: Disk;
  },
): Promise<LoadedProto>;
export async function loadProto(
  files: string | URL | readonly (string | URL)[],
  userOptions: LoadProtoOptions = {},
  { disk = systemDisk }: { readonly disk?: Disk } = {},
): Promise<LoadedProto> {
  const options = optionRules.read(userOptions);
  const paths = [files].flat().map(pathOf);
  // Import protobufjs lazily, because most programs use generated code and never need it.
  const { default: library } = await import("protobufjs");
  const { includeFolders, sources, keepCase } = options;
  const finder = new ProtoFinder(paths, { includeFolders, sources: sources ?? {} }, disk);
  const parsed = await new ProtoSource(keepCase ?? false, library, finder).parse(paths);
  return new ParsedServices(parsed, options, library);
}

function pathOf(file: string | URL): string {
  if (String(file).startsWith("file:")) return fileURLToPath(file);
  if (typeof file === "string") return file;
  throw cannotLoad(String(file), "pass the path or the file: URL of a .proto file");
}

class ParsedServices implements LoadedProto {
  readonly services: ReadonlyMap<string, LoadedService>;
  readonly #parsed: ParsedProto;
  readonly #protobuf: typeof protobuf;
  readonly #outgoing: OutgoingMessages;
  readonly #received: ReceivedMessages;
  readonly #types = new Map<protobuf.Type, MessageType<LoadedMessage>>();
  #files: readonly FileInit[] | undefined;

  constructor(parsed: ParsedProto, options: LoadProtoOptions, library: typeof protobuf) {
    this.#parsed = parsed;
    this.#protobuf = library;
    const isAlwaysPlain = options.wellKnown === "plain";
    this.#outgoing = new OutgoingMessages(
      { unknownFields: options.unknownFields ?? "warn", isAlwaysPlain },
      library,
    );
    this.#received = new ReceivedMessages(
      { longs: options.longs ?? "bigint", namesEnums: options.enums !== "number", isAlwaysPlain },
      library,
    );
    const services = new Map<string, LoadedService>();
    this.#collect(parsed.root, services);
    this.services = services;
  }

  service(name: string): LoadedService {
    const exact = this.services.get(name);
    if (exact !== undefined) return exact;
    const bySuffix = [...this.services.values()].filter((one) => one.fullName.endsWith(`.${name}`));
    if (bySuffix.length === 1) return bySuffix[0] as LoadedService;
    const known = [...this.services.keys()].join(", ") || "none";
    throw new StatusError(
      Status.NOT_FOUND,
      `The loaded files define no service ${name}. Services: ${known}`,
    );
  }

  message(name: string): MessageType<LoadedMessage> {
    const type = this.#parsed.root.lookup(name, this.#protobuf.Type);
    if (type !== null) return this.#codecOf(type as protobuf.Type);
    throw new StatusError(Status.NOT_FOUND, `The loaded files define no message ${name}`);
  }

  #collect(namespace: protobuf.NamespaceBase, services: Map<string, LoadedService>): void {
    for (const one of namespace.nestedArray) {
      if (one instanceof this.#protobuf.Service) {
        const service = this.#define(one);
        services.set(service.fullName, service);
      } else if (one instanceof this.#protobuf.Namespace) {
        this.#collect(one, services);
      }
    }
  }

  #define(service: protobuf.Service): LoadedService {
    const methods: Record<string, LoadedMethod> = {};
    for (const method of service.methodsArray) {
      methods[method.name.charAt(0).toLowerCase() + method.name.slice(1)] = {
        name: method.name,
        requestType: this.#codecOf(method.resolvedRequestType as protobuf.Type),
        requestStream: method.requestStream === true,
        responseType: this.#codecOf(method.resolvedResponseType as protobuf.Type),
        responseStream: method.responseStream === true,
      };
    }
    return { fullName: service.fullName.slice(1), methods, files: () => this.#describe() };
  }

  #describe(): readonly FileInit[] {
    this.#files ??= describeFiles(this.#parsed, this.#protobuf);
    return this.#files;
  }

  #codecOf(type: protobuf.Type): MessageType<LoadedMessage> {
    const known = this.#types.get(type);
    if (known !== undefined) return known;
    const codec: MessageType<LoadedMessage> = {
      encode: (message) =>
        type.encode(message instanceof type.ctor ? message : this.#outgoing.read(type, message)),
      decode: (bytes) => this.#received.decode(type, bytes),
      fromPartial: (partial) => this.#outgoing.read(type, partial),
    };
    this.#types.set(type, codec);
    return codec;
  }
}
