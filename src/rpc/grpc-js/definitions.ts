// Service and method definitions in the form that generated code and @grpc/proto-loader produce,
// and other types shared by client and server.

import type { Readable, Writable } from "node:stream";
import { messageOf } from "./statuses.ts";

// biome-ignore lint/suspicious/noExplicitAny: where grpc-js has `any`, programs compile only with `any`
export type Untyped = any;

export type Serialize<Message> = (value: Message) => Buffer;
export type Deserialize<Message> = (bytes: Buffer) => Message;

/** A point in time: a Date, milliseconds since the Unix epoch, or Infinity for no deadline. */
export type Deadline = Date | number;

interface MethodShape {
  path: string;
  requestStream: boolean;
  responseStream: boolean;
  /** An alias for the method's name, valid on clients and in handler objects. */
  originalName?: string;
}

export interface ClientMethodDefinition<Request = Untyped, Response = Untyped> extends MethodShape {
  requestSerialize: Serialize<Request>;
  responseDeserialize: Deserialize<Response>;
}

export interface ServerMethodDefinition<Request = Untyped, Response = Untyped> extends MethodShape {
  requestDeserialize: Deserialize<Request>;
  responseSerialize: Serialize<Response>;
}

export interface MethodDefinition<Request = Untyped, Response = Untyped>
  extends ClientMethodDefinition<Request, Response>,
    ServerMethodDefinition<Request, Response> {}

export type ServiceDefinition<Handlers = Record<string, unknown>> = {
  readonly [Name in keyof Handlers]: MethodDefinition;
};

export interface ProtobufTypeDefinition {
  format: string;
  type: object;
  fileDescriptorProtos: Buffer[];
}

/** Service and type definitions, keyed by fully qualified name. */
export type PackageDefinition = Record<string, ServiceDefinition | ProtobufTypeDefinition>;

export type WriteCallback = (error?: Error | null) => void;

export type ReadableOf<Message> = { read(size?: number): Message } & Readable;

export type WritableOf<Message> = {
  write(message: Message, callback?: WriteCallback): boolean;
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
