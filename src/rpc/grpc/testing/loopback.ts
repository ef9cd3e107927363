// Test helpers that run the text service over loopback sockets. Servers and channels are closed
// when the test finishes.

import { once } from "node:events";
import type { AddressInfo, Server, Socket } from "node:net";
import { onTestFinished } from "vitest";
import { Channel, type ChannelDependencies, type ChannelOptions } from "../client/channel.ts";
import { createClient } from "../client/client.ts";
import { type GrpcListenOptions, GrpcServer, type GrpcServerOptions } from "../server/server.ts";
import type { ServiceHandlers } from "../server-types.ts";
import { TextDefinition } from "./text-service.ts";

/**
 * Starts a server for the text service. `one` and `both` echo their requests unless `handlers`
 * overrides them.
 */
export async function serveText(
  handlers: ServiceHandlers<typeof TextDefinition> = {},
  options: GrpcServerOptions = {},
  where: GrpcListenOptions = {},
) {
  const server = new GrpcServer(options);
  server.addService(TextDefinition, { one: (text) => text, both: (texts) => texts, ...handlers });
  const listener = await server.listen(where);
  onTestFinished(() => server.shutdown(0));
  return { server, listener, address: listener.address };
}

export function openText(
  target: string,
  options: ChannelOptions = {},
  dependencies: ChannelDependencies = {},
) {
  const channel = new Channel(target, options, { environment: {}, ...dependencies });
  onTestFinished(() => channel.close());
  return { channel, client: createClient(TextDefinition, channel) };
}

/**
 * Makes a server from node:net or node:http2 listen on a free loopback port. Resolves with the
 * address.
 */
export async function listenOnLoopback(server: Server): Promise<string> {
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket.on("error", () => {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export async function readAll<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

export const never = () => new Promise<never>(() => {});
