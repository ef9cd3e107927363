// The channelz service (grpc.channelz.v1), which exposes the `statistics()` of servers and channels
// to gRPC's debugging tools. It adds no counters of its own. Any client that can reach the server
// can see the server's connections and the channels' targets.

import { Status, StatusError } from "../../../base/status.ts";
import { ChannelzDefinition } from "../../../wire/generated/channelz.ts";
import type { Channel, ChannelStatistics } from "../client/channel.ts";
import type { SubchannelStatistics } from "../client/subchannels.ts";
import type { ConnectionStatistics } from "../connection-statistics.ts";
import type { GrpcServer } from "../server/server.ts";
import type { ServiceHandlers } from "../server-types.ts";
import {
  type ChannelMessage,
  channelMessage,
  type SocketMessage,
  type SubchannelMessage,
  serverMessage,
  socketMessage,
  socketRef,
  subchannelMessage,
} from "./channelz-messages.ts";

/** Maximum number of entries in one response. */
const maxPageEntries = 100;

type Sockets = readonly (readonly [id: number, ConnectionStatistics])[];

interface NumberedSubchannel {
  readonly id: number;
  readonly statistics: SubchannelStatistics;
  readonly sockets: Sockets;
}

/** The channelz service, which exposes server and channel statistics to gRPC's debugging tools. */
export class ChannelzService {
  readonly #ids = new EntityIds();
  /** The servers and channels by id. Both maps iterate in id order. */
  readonly #servers = new Map<number, GrpcServer>();
  readonly #channels = new Map<number, Channel>();

  /**
   * `servers` lists additional servers to report. The server passed to `register` is always
   * reported.
   */
  constructor(servers: readonly GrpcServer[] = []) {
    for (const server of servers) this.#addServer(server);
  }

  /** Reports this channel until it is closed. */
  addChannel(channel: Channel): void {
    if ([...this.#channels.values()].includes(channel)) return;
    const id = this.#ids.next();
    this.#channels.set(id, channel);
    void this.#removeWhenClosed(id, channel);
  }

  /** Adds the channelz service to a server, and reports that server. */
  register(server: GrpcServer): void {
    this.#addServer(server);
    server.addService(ChannelzDefinition, this.handlers());
  }

  /** @internal */
  handlers(): ServiceHandlers<typeof ChannelzDefinition> {
    return {
      getServers: ({ startServerId, maxResults }) => {
        const { page, end } = pageOf([...this.#servers], startServerId, maxResults);
        return { server: page.map(([id, one]) => serverMessage(id, one.statistics())), end };
      },
      getServer: ({ serverId }) => ({
        server: serverMessage(serverId, this.#serverOf(serverId).statistics()),
      }),
      getServerSockets: ({ serverId, startSocketId, maxResults }) => {
        const sockets = this.#socketsOf(this.#serverOf(serverId));
        const { page, end } = pageOf(sockets, startSocketId, maxResults);
        return { socketRef: page.map(([id, one]) => socketRef(id, one)), end };
      },
      getTopChannels: ({ startChannelId, maxResults }) => {
        const { page, end } = pageOf([...this.#channels], startChannelId, maxResults);
        return { channel: page.map(([id, one]) => this.#channelMessage(id, one)), end };
      },
      getChannel: ({ channelId }) => {
        const channel = this.#channels.get(channelId) ?? notFound("channel", channelId);
        return { channel: this.#channelMessage(channelId, channel) };
      },
      getSubchannel: ({ subchannelId }) => ({ subchannel: this.#subchannel(subchannelId) }),
      getSocket: ({ socketId }) => ({ socket: this.#socket(socketId) }),
    };
  }

  /**
   * @internal Replaces the reported servers and channels, for a caller that tracks them itself.
   * Those that remain keep their ids. The name cannot change, because a release exposed it.
   */
  tellOnlyOf(servers: ReadonlySet<GrpcServer>, channels: ReadonlySet<Channel>): void {
    const sync = <Entity>(known: Map<number, Entity>, entities: ReadonlySet<Entity>) => {
      const added = new Set(entities);
      for (const [id, entity] of known) if (!added.delete(entity)) known.delete(id);
      for (const entity of added) known.set(this.#ids.next(), entity);
    };
    sync(this.#servers, servers);
    sync(this.#channels, channels);
  }

  /** @internal Returns the id of a reported server or channel, and an unused id for any other. */
  idOf(entity: GrpcServer | Channel): number {
    const known = [...this.#servers, ...this.#channels].find(([, one]) => one === entity);
    return known?.[0] ?? this.#ids.next();
  }

  #addServer(server: GrpcServer): void {
    if ([...this.#servers.values()].includes(server)) return;
    this.#servers.set(this.#ids.next(), server);
  }

  async #removeWhenClosed(id: number, channel: Channel): Promise<void> {
    let { state } = channel;
    while (state !== "SHUTDOWN") state = await channel.watchState(state);
    this.#channels.delete(id);
  }

  #serverOf(id: number): GrpcServer {
    return this.#servers.get(id) ?? notFound("server", id);
  }

  #socketsOf(server: GrpcServer): Sockets {
    const { connections } = server.statistics();
    const names = connections.map((one) => String(one.id));
    const ids = this.#ids.idsOf(server, names);
    return connections.map((one, i) => [ids[i] as number, one]);
  }

  #subchannelsOf(channel: Channel, { subchannels }: ChannelStatistics): NumberedSubchannel[] {
    const names = subchannels.flatMap(({ id, connections }) => [
      String(id),
      ...connections.map((one) => `${id}/${one.id}`),
    ]);
    const ids = this.#ids.idsOf(channel, names).values();
    const nextId = () => ids.next().value as number;
    return subchannels.map((statistics) => ({
      id: nextId(),
      statistics,
      sockets: statistics.connections.map((one) => [nextId(), one]),
    }));
  }

  #channelMessage(id: number, channel: Channel): ChannelMessage {
    const statistics = channel.statistics();
    return channelMessage(id, statistics, this.#subchannelsOf(channel, statistics));
  }

  #allSubchannels(): NumberedSubchannel[] {
    const channels = [...this.#channels.values()];
    return channels.flatMap((one) => this.#subchannelsOf(one, one.statistics()));
  }

  #subchannel(id: number): SubchannelMessage {
    const found = this.#allSubchannels().find((one) => one.id === id);
    if (found === undefined) return notFound("subchannel", id);
    return subchannelMessage(id, found.statistics, found.sockets);
  }

  #socket(id: number): SocketMessage {
    const isWanted = ([socketId]: Sockets[number]) => socketId === id;
    const servers = [...this.#servers.values()];
    const ofServer = servers.flatMap((one) => this.#socketsOf(one)).find(isWanted);
    if (ofServer !== undefined) return socketMessage(...ofServer, true);
    const sockets = this.#allSubchannels().flatMap((one) => one.sockets);
    const found = sockets.find(isWanted);
    return found === undefined ? notFound("socket", id) : socketMessage(...found, false);
  }
}

/**
 * Returns one page of `all`, which is sorted by id, starting at `startId`. `end` is true on the
 * last page.
 */
function pageOf<Entry>(
  all: readonly (readonly [number, Entry])[],
  startId: number,
  maxResults: number,
) {
  const rest = all.filter(([id]) => id >= startId);
  const page = rest.slice(
    0,
    maxResults > 0 ? Math.min(maxResults, maxPageEntries) : maxPageEntries,
  );
  return { page, end: page.length === rest.length };
}

function notFound(kind: string, id: number): never {
  throw new StatusError(Status.NOT_FOUND, `No ${kind} has the id ${id}`);
}

/**
 * Assigns channelz ids. Channelz requires ids that are unique across all entities, but each server
 * and channel numbers its own subchannels and sockets. An id is assigned when a query first sees
 * the entity and dropped once the entity is gone, so calls do no work for it.
 */
class EntityIds {
  readonly #byOwner = new WeakMap<object, ReadonlyMap<string, number>>();
  #lastId = 0;

  next(): number {
    return ++this.#lastId;
  }

  /**
   * Returns an id for each name, in order. `names` must list all current entities of `owner`,
   * without duplicates.
   */
  idsOf(owner: object, names: readonly string[]): number[] {
    const known = this.#byOwner.get(owner);
    const ids = new Map(names.map((name) => [name, known?.get(name) ?? this.next()]));
    this.#byOwner.set(owner, ids);
    return [...ids.values()];
  }
}
