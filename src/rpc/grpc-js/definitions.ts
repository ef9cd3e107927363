// Service and method definitions in the form that generated code and @grpc/proto-loader produce,
// and other types shared by client and server.

import type { Readable, Writable } from "node:stream";
import { messageOf } from "./statuses.ts";

/** Stands for `any` wherever the declarations of grpc-js have it. */
// biome-ignore lint/suspicious/noExplicitAny: where grpc-js has `any`, programs compile only with `any`
export type Untyped = any;

/** Converts a message to the bytes that are sent. */
export type Serialize<Message> = (value: Message) => Buffer;
/** Converts received bytes to a message. */
export type Deserialize<Message> = (bytes: Buffer) => Message;

/** A point in time: a Date, milliseconds since the Unix epoch, or Infinity for no deadline. */
export type Deadline = Date | number;

/** The properties of a method that clients and servers both need. */
interface MethodShape {
  /** The method's path, in the form "/package.Service/Method". */
  path: string;
  /** True if the client sends a stream of messages. */
  requestStream: boolean;
  /** True if the server sends a stream of messages. */
  responseStream: boolean;
  /** An alias for the method's name, valid on clients and in handler objects. */
  originalName?: string;
}

/** A method with the serializers that a client needs. */
export interface ClientMethodDefinition<Request = Untyped, Response = Untyped> extends MethodShape {
  /** Converts a request to the bytes that are sent. */
  requestSerialize: Serialize<Request>;
  /** Converts received bytes to a response. */
  responseDeserialize: Deserialize<Response>;
}

/** A method with the serializers that a server needs. */
export interface ServerMethodDefinition<Request = Untyped, Response = Untyped> extends MethodShape {
  /** Converts received bytes to a request. */
  requestDeserialize: Deserialize<Request>;
  /** Converts a response to the bytes that are sent. */
  responseSerialize: Serialize<Response>;
}

/** A method with the serializers for both sides. */
export interface MethodDefinition<Request = Untyped, Response = Untyped>
  extends ClientMethodDefinition<Request, Response>,
    ServerMethodDefinition<Request, Response> {}

/** A service's methods by name, as generated code and `@grpc/proto-loader` produce them. */
export type ServiceDefinition<Handlers = Record<string, unknown>> = {
  readonly [Name in keyof Handlers]: MethodDefinition;
};

/** A message or enum type in a package definition. */
export interface ProtobufTypeDefinition {
  /** Names the kind of descriptor in `type`. */
  format: string;
  /** The type's descriptor as a plain object. */
  type: object;
  /** The serialized descriptors of the loaded files, for reflection. */
  fileDescriptorProtos: Buffer[];
}

/** Service and type definitions, keyed by fully qualified name. */
export type PackageDefinition = Record<string, ServiceDefinition | ProtobufTypeDefinition>;

/** Called when a write has been accepted or has failed. */
export type WriteCallback = (error?: Error | null) => void;

/** A readable Node stream of messages. */
export type ReadableOf<Message> = {
  /** Takes the next buffered message, or returns null if there is none. */
  read(size?: number): Message;
} & Readable;

/** A writable Node stream of messages. */
export type WritableOf<Message> = {
  /** Queues a message. Returns false if the caller should wait for the "drain" event. */
  write(message: Message, callback?: WriteCallback): boolean;
  /** Queues a message, with write flags in the place of a stream's encoding. */
  write(message: Message, flags?: Untyped, callback?: WriteCallback): boolean;
} & Writable;

/** An interceptor hook. It calls `next` with the value or a replacement, immediately or later. */
export type Hook<Value> = (value: Value, next: (value: Value) => void) => void;

/**
 * Returns the serialized bytes, or an error message if serialization failed. The result is checked
 * because only bytes may reach a connection that other calls share.
 */
export function trySerialize<Message>(
  serialize: Serialize<Message>,
  message: Message,
): Buffer | string {
  try {
    const bytes = serialize(message);
    return ArrayBuffer.isView(bytes) ? bytes : "the serializer returned no Buffer";
  } catch (error) {
    return String(messageOf(error));
  }
}
