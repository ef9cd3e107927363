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

/** One service assigns all ids, so that they are the same for every server and every reference. */
const service = new ChannelzService();
const assignedIds = new WeakMap<object, number>();

/** Identifies a channel or a server in the channelz service. */
export interface ChannelzRef<Kind> {
  /** Either "channel" or "server". */
  kind: Kind;
  /** The number by which channelz queries refer to the entity. */
  id: number;
  /** A channel's target, or "server". */
  name: string;
}

/** Returns the id of a server or channel. The service does not know it if channelz is disabled. */
export function channelzIdOf(entity: GrpcServer | Channel): number {
  if (!assignedIds.has(entity)) {
    service.tellOnlyOf(channelzRegistry.servers, channelzRegistry.channels);
    assignedIds.set(entity, service.idOf(entity));
  }
  return assignedIds.get(entity) as number;
}

/** Returns the definition of the channelz service. */
export function getChannelzServiceDefinition(): ServiceDefinition {
  return definitionOf(ChannelzDefinition);
}

/** Returns the handlers of the channelz service. */
export function getChannelzHandlers(): UntypedServiceImplementation {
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

/** The functions that return the definition and the handlers of an admin service. */
type AdminService = readonly [() => ServiceDefinition, () => UntypedServiceImplementation];

const adminServices: AdminService[] = [[getChannelzServiceDefinition, getChannelzHandlers]];

/** Adds a service to those that `addAdminServicesToServer` adds. */
export function registerAdminService(...adminService: AdminService): void {
  adminServices.push(adminService);
}

/** Adds the channelz service, and any registered admin services, to a server. */
export function addAdminServicesToServer(server: ServiceHost): void {
  for (const [getDefinition, getHandlers] of adminServices)
    server.addService(getDefinition(), getHandlers());
}
