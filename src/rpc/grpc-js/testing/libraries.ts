// Test helpers that run the same tests against Portal's layer and the real grpc-js, using a service
// with JSON messages.

import { promisify } from "node:util";
import * as original from "@grpc/grpc-js";
import { onTestFinished } from "vitest";
import type { Untyped } from "../definitions.ts";
import * as layer from "../exports.ts";

export type Library = typeof layer;

export const libraries: [string, Library][] = [
  ["the layer", layer],
  ["grpc-js", original as unknown as Library],
];

export const encode = (value: unknown) => Buffer.from(JSON.stringify(value));
export const decode = (bytes: Buffer) => JSON.parse(String(bytes));

const method = (name: string, requestStream: boolean, responseStream: boolean) => ({
  path: `/test.Json/${name}`,
  originalName: name,
  requestStream,
  responseStream,
  requestSerialize: encode,
  responseSerialize: encode,
  requestDeserialize: decode,
  responseDeserialize: decode,
});

export const service = {
  one: method("One", false, false),
  up: method("Up", true, false),
  down: method("Down", false, true),
  both: method("Both", true, true),
};

export type Handlers = {
  one?: layer.handleUnaryCall<Untyped, Untyped>;
  up?: layer.handleClientStreamingCall<Untyped, Untyped>;
  down?: layer.handleServerStreamingCall<Untyped, Untyped>;
  both?: layer.handleBidiStreamingCall<Untyped, Untyped>;
};

export type JsonClient = layer.Client &
  Record<keyof Handlers, (...args: Untyped[]) => layer.ClientDuplexStream<Untyped, Untyped>>;

export const echo: Handlers = {
  one: (call, callback) => callback(null, call.request),
  both: (call) => call.pipe(call),
};

/** Starts a server and a client for it. Both are closed when the test ends. */
export async function start(
  grpc: Library,
  handlers: Handlers,
  options: layer.ServerOptions = {},
  credentials = grpc.ServerCredentials.createInsecure(),
) {
  const server = new grpc.Server(options);
  onTestFinished(() => server.forceShutdown());
  server.addService(service, handlers);
  const port = await promisify(server.bindAsync).call(server, "127.0.0.1:0", credentials);
  const address = `127.0.0.1:${port}`;
  return { server, port, address, client: dial(grpc, address) };
}

export function dial(
  grpc: Library,
  address: string,
  options: layer.ClientOptions = {},
  credentials = grpc.credentials.createInsecure(),
): JsonClient {
  const Json = grpc.makeGenericClientConstructor(service, "Json");
  const client = new Json(address, credentials, {
    "grpc.enable_http_proxy": 0,
    "grpc.service_config_disable_resolution": 1,
    ...options,
  });
  onTestFinished(() => client.close());
  return client as unknown as JsonClient;
}

/** Makes a unary call and resolves with its error or its response. */
export function callUnary(client: JsonClient, ...args: unknown[]): Promise<Untyped> {
  return new Promise((resolve) =>
    client.one(...args, (error: unknown, response: unknown) => resolve(error ?? response)),
  );
}

/** Collects the events of a response stream until it ends. */
export function eventsOf(call: layer.ClientReadableStream<Untyped>): Promise<unknown[]> {
  const events: unknown[] = [];
  call.on("metadata", () => events.push("metadata"));
  call.on("data", (message) => events.push(message));
  call.on("error", (error) => events.push(error.message));
  call.on("status", ({ code }) => events.push(`status ${code}`));
  return new Promise((resolve) => call.on("end", () => resolve(events)));
}

export function metadataOf(
  grpc: Library,
  entries: Record<string, layer.MetadataValue>,
): layer.Metadata {
  const metadata = new grpc.Metadata();
  for (const [name, value] of Object.entries(entries)) metadata.set(name, value);
  return metadata;
}
