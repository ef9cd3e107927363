// Creates typed clients, which expose each method of a service definition as a function on a
// channel.

import type { CallOptions, Client } from "../client-types.ts";
import { describeMethod } from "../method-info.ts";
import { checkArgument, serviceKind } from "../option-kinds.ts";
import { decodeMessage, MessageEncoder } from "../typed-messages.ts";
import type { MethodDefinition, MethodInfo, ServiceDefinition } from "../types.ts";
import { noOptions, optionsOf } from "./call-options.ts";
import type { Channel } from "./channel.ts";
import { TypedClientStream } from "./typed-stream.ts";
import { UnaryListener } from "./unary-listener.ts";

/**
 * Returns a client with one function for each method of `service`. Failed calls reject with an
 * RpcError.
 */
export function createClient<Service extends ServiceDefinition>(
  service: Service,
  channel: Channel,
): Client<Service> {
  checkArgument("The service of a client", serviceKind, service);
  checkArgument("The channel of a client", channelKind, channel);
  const client: Record<string, unknown> = {};
  for (const [key, definition] of Object.entries(service.methods)) {
    client[key] = clientMethod(channel, definition, describeMethod(service, definition));
  }
  return client as Client<Service>;
}

const channelKind = {
  wanted: 'a Channel, such as new Channel("host:port")',
  accepts: (value: unknown) => typeof (value as Channel).start === "function",
};

function clientMethod(channel: Channel, definition: MethodDefinition, info: MethodInfo): unknown {
  if (info.kind === "unary") return unaryMethod(channel, definition, info);
  const encoder = new MessageEncoder(definition.requestType);
  const open = (options?: CallOptions) =>
    new TypedClientStream(channel, definition, encoder, info, optionsOf(options));
  if (definition.requestStream) return open;
  return (request: unknown, options?: CallOptions) => {
    // Encode before opening the stream, so that an encoding error does not leak an open call.
    const message = encoder.encode(request);
    const stream = open(options);
    stream.writeOnly(message);
    return stream;
  };
}

function unaryMethod(channel: Channel, definition: MethodDefinition, info: MethodInfo): unknown {
  const encoder = new MessageEncoder(definition.requestType);
  const decode = (source: Buffer, start: number, end: number) =>
    decodeMessage(definition.responseType, source, start, end);
  return (request: unknown, userOptions?: CallOptions, list?: unknown) =>
    new Promise((resolve, reject) => {
      // `requests.map(client.method)` passes the index and the array as extra arguments, which are
      // not options.
      const options = Array.isArray(list) ? noOptions : optionsOf(userOptions);
      const message = encoder.encode(request);
      const listener = new UnaryListener(decode, options, resolve, reject);
      listener.begin(channel.start(info, options, listener), message);
    });
}
