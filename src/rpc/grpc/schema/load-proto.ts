// Services out of .proto files at run time, without generated code: for scripts, tools and tests, and for who wants
// to begin at once. Messages are plain objects; what types they have is known at run time only.

import { fileURLToPath } from "node:url";
import type protobuf from "protobufjs";
import { hint } from "../../../base/options/lenient-rules.ts";
import { Kind } from "../../../base/options/option-rules.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { type Disk, systemDisk } from "../../../io/disk/disk.ts";
import type { FileInit } from "../../../wire/file-descriptors.ts";
import { GrpcRules } from "../option-kinds.ts";
import type { MessageType, MethodDefinition, ServiceDefinition } from "../types.ts";
import { GivenMessages } from "./given-messages.ts";
import { describeFiles } from "./parsed-descriptors.ts";
import { cannotLoad, ProtoFinder } from "./proto-finder.ts";
import { type ParsedProto, ProtoSource } from "./proto-source.ts";
import { ReceivedMessages } from "./received-messages.ts";
import type { LoadedMessage } from "./well-known.ts";

export type { LoadedMessage };

export interface LoadProtoOptions {
  /** Where imports are looked for, in this order, before the importing file's folder. Default: those of the files, and all above. */
  readonly includeFolders?: readonly string[];
  /** What 64-bit integers become. Numbers lose digits beyond 2^53. Either form, and a string, can be sent. Default "bigint". */
  readonly longs?: "bigint" | "number" | "string";
  /** What enum values become. Either form can be sent. Default "name". */
  readonly enums?: "name" | "number";
  /** Fields are called `first_name`, as written, instead of `firstName`. */
  readonly keepCase?: boolean;
  /** With "plain" a Timestamp arrives as a Date, a Struct as an object, and so on. Those can always be sent. Default "message". */
  readonly wellKnown?: "message" | "plain";
  /** For a property that is no field of its message. Default "warn": it is not sent, with one warning for each type. */
  readonly unknownFields?: "warn" | "refuse" | "ignore";
  /** The texts of files by their paths, for a program that carries them in its bundle. They go before the disk. */
  readonly sources?: Readonly<Record<string, string>>;
}

const optionRules = new GrpcRules<LoadProtoOptions>(
  "loadProto",
  {
    includeFolders: Kind.listOf(Kind.text),
    longs: Kind.oneOf("bigint", "number", "string"),
    // String is how @grpc/proto-loader asks for names.
    enums: { ...Kind.oneOf("name", "number", String), wanted: '"name" or "number"' },
    keepCase: Kind.boolean,
    wellKnown: Kind.oneOf("message", "plain"),
    unknownFields: Kind.oneOf("warn", "refuse", "ignore"),
    sources: {
      wanted: "an object of texts",
      accepts: (value) =>
        Kind.object.accepts(value) && Object.values(value as object).every(Kind.text.accepts),
    },
    // Its options for what is always so here.
    ...Object.fromEntries(
      ["arrays", "defaults", "objects", "oneofs"].map((name) => [
        name,
        { ...Kind.oneOf(true), isExact: true },
      ]),
    ),
  },
  { includeDirs: hint("give includeFolders") },
);

export interface LoadedMethod extends MethodDefinition {
  readonly requestType: MessageType<LoadedMessage>;
  readonly responseType: MessageType<LoadedMessage>;
}

export interface LoadedService extends ServiceDefinition {
  readonly methods: Readonly<Record<string, LoadedMethod>>;
}

export interface LoadedProto {
  /** All services, by their full names. */
  readonly services: ReadonlyMap<string, LoadedService>;
  /** By its full name, or the last part of it where that is enough. Throws when there is none. */
  service(name: string): LoadedService;
  /** The codec of a message, by its full name. Throws when there is none. */
  message(name: string): MessageType<LoadedMessage>;
}

/** Rejects with a StatusError that names the file when one is missing or is not protobuf. */
export function loadProto(
  files: string | URL | readonly (string | URL)[],
  options?: LoadProtoOptions,
): Promise<LoadedProto>;
/** @deprecated Give files that are not on the disk as the option `sources`. */
export function loadProto(
  files: string | readonly string[],
  options?: LoadProtoOptions,
  dependencies?: { readonly disk?: Disk },
): Promise<LoadedProto>;
export async function loadProto(
  files: string | URL | readonly (string | URL)[],
  given: LoadProtoOptions = {},
  { disk = systemDisk }: { readonly disk?: Disk } = {},
): Promise<LoadedProto> {
  const options = optionRules.read(given);
  const paths = [files].flat().map(pathOf);
  // Loaded here, since most programs have generated code and never need it.
  const { default: library } = await import("protobufjs");
  const { includeFolders, sources, keepCase } = options;
  const finder = new ProtoFinder(paths, { includeFolders, sources: sources ?? {} }, disk);
  const parsed = await new ProtoSource(keepCase ?? false, library, finder).parse(paths);
  return new ParsedServices(parsed, options, library);
}

function pathOf(file: string | URL): string {
  if (String(file).startsWith("file:")) return fileURLToPath(file);
  if (typeof file === "string") return file;
  throw cannotLoad(String(file), "give the path of a .proto file, or its file: URL");
}

class ParsedServices implements LoadedProto {
  readonly services: ReadonlyMap<string, LoadedService>;
  readonly #parsed: ParsedProto;
  readonly #protobuf: typeof protobuf;
  readonly #given: GivenMessages;
  readonly #received: ReceivedMessages;
  readonly #types = new Map<protobuf.Type, MessageType<LoadedMessage>>();
  #files: readonly FileInit[] | undefined;

  constructor(parsed: ParsedProto, options: LoadProtoOptions, library: typeof protobuf) {
    this.#parsed = parsed;
    this.#protobuf = library;
    const isAlwaysPlain = options.wellKnown === "plain";
    this.#given = new GivenMessages(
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
    const ending = [...this.services.values()].filter((one) => one.fullName.endsWith(`.${name}`));
    if (ending.length === 1) return ending[0] as LoadedService;
    const known = [...this.services.keys()].join(", ") || "none";
    throw new StatusError(Status.NOT_FOUND, `There is no service ${name}. Services: ${known}`);
  }

  message(name: string): MessageType<LoadedMessage> {
    const type = this.#parsed.root.lookup(name, this.#protobuf.Type);
    if (type !== null) return this.#codecOf(type as protobuf.Type);
    throw new StatusError(Status.NOT_FOUND, `There is no message ${name}`);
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
        type.encode(message instanceof type.ctor ? message : this.#given.read(type, message)),
      decode: (bytes) => this.#received.decode(type, bytes),
      fromPartial: (partial) => this.#given.read(type, partial),
    };
    this.#types.set(type, codec);
    return codec;
  }
}
