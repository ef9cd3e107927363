// How generated code and @grpc/proto-loader describe services, and the other words that both ends share.

import type { Readable, Writable } from "node:stream";

// biome-ignore lint/suspicious/noExplicitAny: where grpc-js has `any`, programs compile only with `any`
export type Untyped = any;

export type Serialize<Message> = (value: Message) => Buffer;
export type Deserialize<Message> = (bytes: Buffer) => Message;

/** A point in time; as a number, milliseconds since 1970 or Infinity. */
export type Deadline = Date | number;

interface MethodShape {
  path: string;
  requestStream: boolean;
  responseStream: boolean;
  /** A second name for it, in clients and among handlers. */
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

/** By full name. */
export type PackageDefinition = Record<string, ServiceDefinition | ProtobufTypeDefinition>;

export type WriteCallback = (error?: Error | null) => void;

export type ReadableOf<Message> = { read(size?: number): Message } & Readable;

export type WritableOf<Message> = {
  write(message: Message, callback?: WriteCallback): boolean;
  write(message: Message, flags?: Untyped, callback?: WriteCallback): boolean;
} & Writable;

/** A step of an interceptor: it passes the value on, or another, now or later. */
export type Hook<Value> = (value: Value, next: (value: Value) => void) => void;
