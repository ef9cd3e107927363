// The channelz API of grpc-js. It reports all servers and channels of the process, except those
// that disable it with "grpc.enable_channelz".

import { ChannelzDefinition } from "../../wire/generated/channelz.ts";
import { ChannelzService } from "../grpc/channelz/channelz-service.ts";
import type { Channel } from "../grpc/client/channel.ts";
import type { GrpcServer } from "../grpc/server/server.ts";
import { definitionOf } from "./builtin-definitions.ts";
import type { ServiceDefinition, Untyped } from "./definitions.ts";
import type { handleUnaryCall, ServiceHost, UntypedServiceImplementation } from "./server/serve.ts";

/**
 * The servers and channels that channelz reports. Their owners add them on creation and remove them
 * on close.
 */
export const channelzRegistry = { servers: new Set<GrpcServer>(), channels: new Set<Channel>() };

/** Returns the definition of the channelz service. */
export function getChannelzServiceDefinition(): ServiceDefinition {
  return definitionOf(ChannelzDefinition);
}

/** Returns the handlers of the channelz service. */
export function getChannelzHandlers(): UntypedServiceImplementation {
  const service = new ChannelzService();
  const handlers: Record<string, Untyped> = service.handlers();
  const handlerOf =
    (key: string): handleUnaryCall<unknown, unknown> =>
    ({ request }, callback) => {
      service.tellOnlyOf(channelzRegistry.servers, channelzRegistry.channels);
      try {
        callback(null, handlers[key](request));
      } catch (error) {
        callback(error as Error);
      }
    };
  return Object.fromEntries(
    Object.entries(ChannelzDefinition.methods).map(([key, { name }]) => [name, handlerOf(key)]),
  );
}

/** Adds the channelz service to a server. */
export function addAdminServicesToServer(server: ServiceHost): void {
  server.addService(getChannelzServiceDefinition(), getChannelzHandlers());
}
