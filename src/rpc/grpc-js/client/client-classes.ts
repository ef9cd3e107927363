// Creates a client class for each service, and the tree of packages that holds the classes. The
// names come from .proto files, so names that would modify a prototype are skipped.

import type {
  MethodDefinition,
  PackageDefinition,
  ProtobufTypeDefinition,
  ServiceDefinition,
  Untyped,
} from "../definitions.ts";
import type { ChannelCredentials } from "./channel-credentials.ts";
import { Client, type ClientOptions } from "./client.ts";

/** A client with one function for each method of its service. */
export interface ServiceClient extends Client {
  [method: string]: (...args: Untyped[]) => Untyped;
}

/** The client class of one service, as `makeClientConstructor` returns it. */
export interface ServiceClientConstructor {
  new (address: string, credentials: ChannelCredentials, options?: ClientOptions): ServiceClient;
  /** The service's methods, in the form that `Server.addService` takes. */
  service: ServiceDefinition;
  /** The name that was passed to `makeClientConstructor`. */
  serviceName: string;
}

/** A protobuf package, with its nested packages, client classes and message types by name. */
export interface GrpcObject {
  [name: string]: GrpcObject | ServiceClientConstructor | ProtobufTypeDefinition;
}

/**
 * The original request methods, captured before a tracing library can wrap them. Such a library
 * also wraps the service methods, and would otherwise count each call twice.
 */
const {
  makeUnaryRequest,
  makeClientStreamRequest,
  makeServerStreamRequest,
  makeBidiStreamRequest,
} = Client.prototype;

const unsafeNames: ReadonlySet<string> = new Set(["__proto__", "prototype", "constructor"]);

/** Creates a client class with one method for each method of the service. */
export function makeClientConstructor(
  service: ServiceDefinition,
  serviceName: string,
  _classOptions?: object,
): ServiceClientConstructor {
  class ClientOfService extends Client {
    static service = service;
    static serviceName = serviceName;
  }
  const methods = ClientOfService.prototype as ServiceClient;
  for (const [name, definition] of Object.entries(service)) {
    if (name.startsWith("$")) throw new Error("Method names cannot start with $");
    // Frameworks read the method's definition from the function's properties.
    const method = Object.assign(clientMethod(definition), definition);
    for (const key of [name, definition.originalName])
      if (key && !unsafeNames.has(key)) methods[key] = method;
  }
  return ClientOfService as ServiceClientConstructor;
}

/** Creates a tree of packages with a client class for each service. */
export function loadPackageDefinition(definitions: PackageDefinition): GrpcObject {
  const root: GrpcObject = {};
  for (const [fullName, definition] of Object.entries(definitions)) {
    const path = fullName.split(".");
    if (path.some((part) => unsafeNames.has(part))) continue;
    const name = path.pop() as string;
    let parent = root;
    for (const part of path) {
      if (!Object.hasOwn(parent, part)) parent[part] = {};
      parent = parent[part] as GrpcObject;
    }
    parent[name] = isType(definition) ? definition : makeClientConstructor(definition, name);
  }
  return root;
}

function isType(definition: PackageDefinition[string]): definition is ProtobufTypeDefinition {
  return typeof definition.format === "string";
}

function clientMethod(definition: MethodDefinition) {
  const { path, requestStream, responseStream, requestSerialize, responseDeserialize } = definition;

  const withRequestStream = responseStream ? makeBidiStreamRequest : makeClientStreamRequest;
  const withSingleRequest = responseStream ? makeServerStreamRequest : makeUnaryRequest;
  const make: ServiceClient[string] = requestStream ? withRequestStream : withSingleRequest;
  return function (this: Client, ...args: unknown[]) {
    return make.call(this, path, requestSerialize, responseDeserialize, ...args);
  };
}
