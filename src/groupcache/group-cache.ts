// One process's part of a distributed cache. Each key has one owner among the peers, which loads
// the value on behalf of all of them.

import { randomUUID } from "node:crypto";
import type { ConnectionOptions, TlsOptions } from "node:tls";
import { Registry } from "prom-client";
import { typeName } from "../base/encoding/to-bytes.ts";
import type { Logger } from "../base/log/logger.ts";
import { asLogger, warningLog } from "../base/log/text-log.ts";
import {
  hint,
  insteadOf,
  Kind,
  OptionRules,
  withoutNullish,
} from "../base/options/option-rules.ts";
import { Status, StatusError } from "../base/status.ts";
import { formatAddress, isWildcardHost } from "../base/text/address.ts";
import { type Network, systemNetwork } from "../io/net/network.ts";
import { type Clock, systemClock } from "../io/time/clock.ts";
import type { ChannelOptions } from "../rpc/grpc/client/channel.ts";
import { GrpcServer } from "../rpc/grpc/server/server.ts";
import { parseTargets } from "../rpc/grpc/target.ts";
import { evictions } from "./cache/byte-cache.ts";
import type { Group, GroupOptions } from "./group.ts";
import type { GroupStats } from "./group-stats.ts";
import { defaultMaxGroupBytes, LocalGroup } from "./local-group.ts";
import { addMetrics } from "./metrics.ts";
import type { PeerDirectory, PeerMembership } from "./peers/discovery.ts";
import type { PeerLink } from "./peers/peer-link.ts";
import { PeerService } from "./peers/peer-service.ts";
import { Peers } from "./peers/peers.ts";
import { WarmUp } from "./peers/warm-up.ts";

/** The address, peers and limits of `GroupCache.start`. */
export interface GroupCacheOptions {
  /**
   * The "host:port" on which to accept other peers. Port 0 selects a free port. Defaults to
   * "127.0.0.1:0".
   */
  readonly listen?: string;
  /** The address at which other peers reach this process, if it differs from `listen`. */
  readonly advertise?: string;
  /**
   * The addresses of all peers, with or without this process, or a directory such as `discover`
   * returns. By default, there are no other peers.
   */
  readonly peers?: readonly string[] | PeerDirectory;
  /** TLS settings for incoming (`server`) and outgoing (`client`) peer connections. */
  readonly tls?: {
    /** The options of `node:tls` for accepting other peers. */
    readonly server: TlsOptions;
    /** The options of `node:tls` for connecting to other peers. */
    readonly client: ConnectionOptions;
  };
  /** Memory limit for all groups of this process together. Defaults to 1 GiB. */
  readonly bytesMax?: number;
  /**
   * Maximum size of a cached value. Larger values are returned to the caller but not cached.
   * Defaults to 4 MiB.
   */
  readonly valueBytesMax?: number;
  /**
   * Maximum time for which an unreachable peer may keep serving a value that has been removed. A
   * directory must detect a dead process within this time. Defaults to 15,000.
   */
  readonly stalenessMs?: number;
  /**
   * How long a peer may take to acknowledge a change before it is considered unreachable. Defaults
   * to 5,000.
   */
  readonly peerTimeoutMs?: number;
  /**
   * The Prometheus registry for the cache's metrics. By default, the cache creates its own, which
   * `metrics` exposes.
   */
  readonly registry?: Registry;
  /**
   * The logger. By default, only errors such as oversized values are reported, as process warnings.
   */
  readonly log?: Logger;
}

/** Replacements for the clock and the network, intended for tests. */
export interface GroupCacheDependencies {
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Carries the connections between peers. Defaults to the real network. */
  readonly network?: Network;
}

const minGroupBytes = 64 * 1024;

const cacheRules = new OptionRules<GroupCacheOptions>(
  "a cache",
  {
    listen: Kind.text,
    advertise: Kind.text,
    peers: Kind.either(Kind.listOf(Kind.text), Kind.object),
    tls: Kind.object,
    bytesMax: Kind.number,
    valueBytesMax: Kind.number,
    stalenessMs: Kind.timeout,
    peerTimeoutMs: Kind.timeout,
    registry: Kind.object,
    log: Kind.object,
  },
  { ttlMs: hint("set it on each group") },
);

const groupRules = new OptionRules<GroupOptions>(
  "a group",
  {
    load: Kind.any,
    bytesMax: Kind.number,
    eviction: Kind.any,
    ttlMs: Kind.timeout,
    notFoundTtlMs: Kind.timeout,
    loadTimeoutMs: Kind.timeout,
    loadsMax: Kind.number,
  },
  { ttl: insteadOf("ttlMs") },
);

/**
 * A read-through cache that is shared by several processes.
 *
 * ```ts
 * await using cache = await GroupCache.start({ listen: "10.0.0.5:7800", peers: discover(client, { service: "web" }) });
 * const users = cache.group("users", { ttlMs: 60_000, load: (id) => readUser(id) });
 * const bytes = await users.get("ann");
 * ```
 */
export class GroupCache implements AsyncDisposable {
  /** The address at which other peers reach this process. */
  readonly address: string;
  readonly #options: GroupCacheOptions;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #server: GrpcServer;
  readonly #groups = new Map<string, LocalGroup>();
  readonly #registry: Registry;
  readonly #removeMetrics: () => void;
  readonly #peers: Peers;
  readonly #warmUp: WarmUp;
  #freeBytes: number;
  #membership: PeerMembership | undefined;
  #isLeaving = false;
  #closing: Promise<void> | undefined;

  /**
   * Starts a cache and resolves once the other peers know about it. Rejects if it cannot listen or
   * cannot reach the directory.
   */
  static async start(
    rawOptions: GroupCacheOptions = {},
    dependencies: GroupCacheDependencies = {},
  ): Promise<GroupCache> {
    const options = withoutNullish(cacheRules.read(rawOptions));
    const { host, port } = parseListen(options);
    const { network = systemNetwork } = dependencies;
    const limits = {
      maxReceiveMessageBytes: maxMessageBytes(options),
      pingPolicy: { minTimeMs: 100, permitWithoutStream: true },
    };
    const server = new GrpcServer(limits, { network });
    const { tls, peers = [] } = options;
    // The address is this peer's identity on the hash ring.
    const listener = await server.listen({ host, port, exclusive: true, tls: tls?.server });

    const address = options.advertise ?? formatAddress(host, listener.port);
    try {
      const cache = new GroupCache(address, server, options, dependencies);
      await cache.#join(peers).catch(async (error: unknown) => {
        await cache.close();
        throw error;
      });
      return cache;
    } catch (error) {
      await server.shutdown(0);
      throw error;
    }
  }

  private constructor(
    address: string,
    server: GrpcServer,
    options: GroupCacheOptions,
    { clock = systemClock, network = systemNetwork }: GroupCacheDependencies,
  ) {
    this.address = address;
    this.#options = options;
    this.#server = server;
    this.#clock = clock;
    this.#log = asLogger(options.log ?? warningLog(clock)).named("groupcache", { address });
    this.#freeBytes = options.bytesMax ?? 1024 * 1024 * 1024;
    this.#registry = options.registry ?? new Registry();
    this.#removeMetrics = addMetrics(this.#registry, () => this.#groups.values());
    const timeoutMs = options.peerTimeoutMs ?? defaultPeerTimeoutMs;
    this.#warmUp = new WarmUp(this.#log);
    this.#peers = new Peers(
      {
        address,
        timeoutMs,
        stalenessMs: options.stalenessMs ?? 15_000,
        channel: channelOptions(options, timeoutMs),
        onGap: () => this.#invalidateAll(),
        onRebroadcast: (change) => this.#groups.get(change.groupname)?.apply(change),
        onPeer: (link) => {
          for (const group of this.#groups.values()) this.#takeOver(group, link);
        },
      },
      { clock, network, log: this.#log },
    );
    new PeerService({
      groups: this.#groups,
      peers: this.#peers,
      warmUp: this.#warmUp,
      instance: randomUUID(),
      address,
      isLeaving: () => this.#isLeaving,
    }).register(server);
  }

  /** The addresses of the peers that currently share the keys, including this process. */
  get peers(): readonly string[] {
    return this.#peers.addresses;
  }

  /** Statistics by group name. */
  get stats(): Readonly<Record<string, GroupStats>> {
    return Object.fromEntries([...this.#groups.values()].map(({ name, stats }) => [name, stats]));
  }

  /**
   * Returns the registry's metrics, including the cache's counters, in the Prometheus text format.
   */
  metrics(): Promise<string> {
    return this.#registry.metrics();
  }

  /**
   * Creates a group. Every peer must create the same groups with the same options. Throws a
   * `StatusError` if the name is taken or the group's `bytesMax` exceeds the cache's remaining
   * memory.
   */
  group(name: string, rawOptions: GroupOptions): Group {
    checkName(name);
    const options = withoutNullish(groupRules.read(rawOptions));
    const errorPrefix = `Cannot create the group ${JSON.stringify(name)}`;
    const { bytesMax = defaultMaxGroupBytes, eviction = "lru" } = options;
    if (this.#closing !== undefined) {
      throw new StatusError(Status.CANCELLED, `${errorPrefix}: the cache is closed`);
    }
    if (this.#groups.has(name)) {
      throw new StatusError(
        Status.ALREADY_EXISTS,
        `${errorPrefix}: it already exists; reuse the object that group() returned`,
      );
    }
    if (!(bytesMax >= minGroupBytes)) {
      const text = `${errorPrefix}: its bytesMax is ${bytesMax}, and the minimum is ${minGroupBytes}`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    if (!evictions.includes(eviction)) {
      const text = `${errorPrefix}: its eviction is ${JSON.stringify(eviction)}; use ${evictions.join(" or ")}`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    if (bytesMax > this.#freeBytes) {
      const state = `it needs ${bytesMax} bytes, but only ${this.#freeBytes} are left for groups`;
      const text = `${errorPrefix}: ${state}; lower the group's bytesMax or raise the cache's`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    const group = new LocalGroup(name, options, {
      clock: this.#clock,
      log: this.#log,
      peers: this.#peers,
      maxValueBytes: valueBytesMax(this.#options),
      copiesSettleMs: 4 * (this.#options.peerTimeoutMs ?? defaultPeerTimeoutMs),
    });
    this.#freeBytes -= bytesMax;
    this.#groups.set(name, group);
    for (const link of this.#peers.links) this.#takeOver(group, link);
    return group;
  }

  /**
   * Replaces the peer list, for programs that do their own discovery. The list may include this
   * process's address.
   */
  async setPeers(addresses: readonly string[]): Promise<void> {
    for (const address of addresses) parseTargets(address);
    await this.#peers.setListed(addresses);
  }

  /**
   * Leaves the cache. The other peers first get up to `peerTimeoutMs` to take over this process's
   * entries, and gets are served until then.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #join(peers: readonly string[] | PeerDirectory): Promise<void> {
    if (!("register" in peers)) return this.setPeers(peers);
    this.#membership = await peers.register(this.address, {
      onPeers: (addresses) => this.#peers.setListed(addresses),
      onGap: () => this.#invalidateAll(),
      log: this.#log,
    });
  }

  async #close(): Promise<void> {
    this.#isLeaving = true;
    this.#warmUp.close();
    await this.#peers.leave(this.#options.peerTimeoutMs ?? defaultPeerTimeoutMs);
    await this.#membership?.leave();
    for (const group of this.#groups.values()) group.close();
    await Promise.all([this.#server.shutdown(closeGraceMs), this.#peers.close()]);
    this.#removeMetrics();
  }

  #invalidateAll(): void {
    this.#log.warn("missed changes from other peers; clearing the cache");
    for (const group of this.#groups.values()) group.forgetAll();
  }

  /**
   * Fetches entries from a peer in the background. Each peer gets an equal share of the free space.
   */
  #takeOver(group: LocalGroup, link: PeerLink): void {
    const share = group.store.freeBytes / Math.max(1, this.#peers.links.length);
    this.#warmUp.add(group, link, Math.min(maxTakeOverBytes, Math.floor(share)));
  }
}

const defaultPeerTimeoutMs = 5_000;
/** Maximum amount that one group takes over from one peer. */
const maxTakeOverBytes = 64 * 1024 * 1024;
/** Time for calls in flight to send their responses during shutdown. */
const closeGraceMs = 1_000;

function checkName(name: unknown): void {
  if (typeof name === "string") return;
  throw new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot use ${typeName(name)} as the name of a group: pass a string`,
  );
}

function valueBytesMax(options: GroupCacheOptions): number {
  return options.valueBytesMax ?? 4 * 1024 * 1024;
}

/** Returns the message size limit, which fits one value, its key and a batch of changes. */
function maxMessageBytes(options: GroupCacheOptions): number {
  return valueBytesMax(options) + 8 * 1024 * 1024;
}

function channelOptions(options: GroupCacheOptions, timeoutMs: number): ChannelOptions {
  return {
    tls: options.tls?.client,
    maxReceiveMessageBytes: maxMessageBytes(options),
    connectTimeoutMs: timeoutMs,
    backoff: { initialMs: 100, maxMs: 2_000 },
    // Keepalive detects a peer that has silently disappeared, so that waiting callers can load the
    // value locally.
    keepalive: { timeMs: timeoutMs, timeoutMs, permitWithoutStream: false },
  };
}

function parseListen({ listen = "127.0.0.1:0", advertise }: GroupCacheOptions): {
  readonly host: string;
  readonly port: number;
} {
  const [endpoint] = parseTargets(listen);
  const { host = "", port = 0 } = endpoint ?? {};
  if (advertise !== undefined) parseTargets(advertise);
  else if (isWildcardHost(host)) {
    const text = `Cannot listen on ${listen}: other peers cannot connect to a wildcard address; set the option advertise`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  return { host, port };
}
