// One process's part of a cache that many processes share. Each key has an owner among them, who loads it once for all.

import { randomUUID } from "node:crypto";
import type { ConnectionOptions, TlsOptions } from "node:tls";
import { Registry } from "prom-client";
import { typeName } from "../base/encoding/to-bytes.ts";
import type { Logger } from "../base/log/logger.ts";
import { asLogger, warningLog } from "../base/log/text-log.ts";
import { hint, insteadOf, LenientRules } from "../base/options/lenient-rules.ts";
import { Kind, withoutNullish } from "../base/options/option-rules.ts";
import { Status, StatusError } from "../base/status.ts";
import { formatAddress, isWildcardHost } from "../base/text/address.ts";
import { type Network, systemNetwork } from "../io/net/network.ts";
import { type Clock, systemClock } from "../io/time/clock.ts";
import type { ChannelOptions } from "../rpc/grpc/client/channel.ts";
import { GrpcServer } from "../rpc/grpc/server/server.ts";
import { parseTargets } from "../rpc/grpc/target.ts";
import { evictions } from "./byte-cache.ts";
import type { PeerDirectory, PeerMembership } from "./discovery.ts";
import type { Group, GroupOptions } from "./group.ts";
import type { GroupStats } from "./group-stats.ts";
import { defaultMaxGroupBytes, LocalGroup } from "./local-group.ts";
import { addMetrics } from "./metrics.ts";
import type { PeerLink } from "./peer-link.ts";
import { PeerService } from "./peer-service.ts";
import { Peers } from "./peers.ts";
import { WarmUp } from "./warm-up.ts";

export interface GroupCacheOptions {
  /** "host:port" for the other peers; port 0 takes a free one. Default "127.0.0.1:0". */
  readonly listen?: string;
  /** Where the others reach it, if that is another address than `listen`. */
  readonly advertise?: string;
  /** All addresses of the cache, its own or not; or a directory: see `discover`. Default: there are none yet. */
  readonly peers?: readonly string[] | PeerDirectory;
  /** For connections that come, and for those to others. */
  readonly tls?: { readonly server: TlsOptions; readonly client: ConnectionOptions };
  /** What all groups may take of this process's memory. Default 1 GiB. */
  readonly bytesMax?: number;
  /** A larger value is given to who asks, and not kept. Default 4 MiB. */
  readonly valueBytesMax?: number;
  /**
   * For how long at most a peer that can not be reached goes on giving a value that was removed meanwhile. Default
   * 15,000. A directory has to know of a dead process before that time.
   */
  readonly stalenessMs?: number;
  /** How long a peer may take to hear of a change before it counts as not reachable. Default 5,000. */
  readonly peerTimeoutMs?: number;
  /** Where the metrics go. Default: a registry of its own, see `metrics`. */
  readonly registry?: Registry;
  /** Default: values that can not be kept as they were given are process warnings. */
  readonly log?: Logger;
}

export interface GroupCacheDependencies {
  readonly clock?: Clock;
  readonly network?: Network;
}

const minGroupBytes = 64 * 1024;

const cacheRules = new LenientRules<GroupCacheOptions>(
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
  { ttlMs: hint("give it to each group") },
);

const groupRules = new LenientRules<GroupOptions>(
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
  { ttl: insteadOf("ttlMs"), ttlSeconds: insteadOf("ttlMs") },
);

/**
 * ```ts
 * await using cache = await GroupCache.start({ listen: "10.0.0.5:7800", peers: discover(client, { service: "web" }) });
 * const users = cache.group("users", { ttlMs: 60_000, load: (id) => readUser(id) });
 * const bytes = await users.get("ann");
 * ```
 */
export class GroupCache implements AsyncDisposable {
  /** Where the other peers reach this process. */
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

  /** Resolves when the other peers know of this one. Rejects when it can not listen, or not reach the directory. */
  static async start(
    given: GroupCacheOptions = {},
    dependencies: GroupCacheDependencies = {},
  ): Promise<GroupCache> {
    const options = withoutNullish(cacheRules.read(given));
    const { host, port } = parseListen(options);
    const { network = systemNetwork } = dependencies;
    const limits = {
      maxReceiveMessageBytes: messageBytesMax(options),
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
        onGap: () => this.#forgetAll(),
        onAgain: (change) => this.#groups.get(change.groupname)?.apply(change),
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

  /** All peers that share the keys at the moment, this one among them. */
  get peers(): readonly string[] {
    return this.#peers.addresses;
  }

  /** By the names of the groups. */
  get stats(): Readonly<Record<string, GroupStats>> {
    return Object.fromEntries([...this.#groups.values()].map(({ name, stats }) => [name, stats]));
  }

  /** All counters as text for Prometheus, with whatever else is in the registry. */
  metrics(): Promise<string> {
    return this.#registry.metrics();
  }

  /**
   * Makes a group. Every peer makes the same ones, with the same options. Throws a StatusError when there is one with that
   * name, or when there is no room for what it may take.
   */
  group(name: string, given: GroupOptions): Group {
    checkName(name);
    const options = withoutNullish(groupRules.read(given));
    const cannot = `Cannot make the group ${JSON.stringify(name)}`;
    const { bytesMax = defaultMaxGroupBytes, eviction = "lru" } = options;
    if (this.#closing !== undefined) {
      throw new StatusError(Status.CANCELLED, `${cannot}: the cache is closed`);
    }
    if (this.#groups.has(name)) {
      throw new StatusError(
        Status.ALREADY_EXISTS,
        `${cannot}: there is one; keep what group() gave`,
      );
    }
    if (!(bytesMax >= minGroupBytes)) {
      const text = `${cannot}: its bytesMax is ${bytesMax}, and the least is ${minGroupBytes}`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    if (!evictions.includes(eviction)) {
      const text = `${cannot}: its eviction is ${JSON.stringify(eviction)}; give ${evictions.join(" or ")}`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    if (bytesMax > this.#freeBytes) {
      const state = `it may take ${bytesMax} bytes, and ${this.#freeBytes} are left for groups`;
      const text = `${cannot}: ${state}; give it a smaller bytesMax, or the cache a larger one`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    const group = new LocalGroup(name, options, {
      clock: this.#clock,
      log: this.#log,
      peers: this.#peers,
      valueBytesMax: valueBytesMax(this.#options),
      copiesSettleMs: 4 * (this.#options.peerTimeoutMs ?? defaultPeerTimeoutMs),
    });
    this.#freeBytes -= bytesMax;
    this.#groups.set(name, group);
    for (const link of this.#peers.links) this.#takeOver(group, link);
    return group;
  }

  /** For programs that know the peers themselves: all addresses, this process's own or not. Replaces those from before. */
  async setPeers(addresses: readonly string[]): Promise<void> {
    for (const address of addresses) parseTargets(address);
    await this.#peers.setListed(addresses);
  }

  /**
   * Ends this process's part. The others take over what they can use of it first, for up to `peerTimeoutMs`; gets are
   * answered until then.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #join(peers: readonly string[] | PeerDirectory): Promise<void> {
    if (!("register" in peers)) return this.setPeers(peers);
    this.#membership = await peers.register(this.address, {
      onPeers: (addresses) => this.#peers.setListed(addresses),
      onGap: () => this.#forgetAll(),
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

  #forgetAll(): void {
    this.#log.warn("changes by other peers were missed: everything is loaded anew");
    for (const group of this.#groups.values()) group.forgetAll();
  }

  /** In the background, and as much as leaves room for what others have. */
  #takeOver(group: LocalGroup, link: PeerLink): void {
    const share = group.store.freeBytes / Math.max(1, this.#peers.links.length);
    this.#warmUp.add(group, link, Math.min(maxTakeOverBytes, Math.floor(share)));
  }
}

const defaultPeerTimeoutMs = 5_000;
/** From one peer for one group. */
const maxTakeOverBytes = 64 * 1024 * 1024;
/** For calls whose answer is ready. */
const closeGraceMs = 1_000;

function checkName(name: unknown): void {
  if (typeof name === "string") return;
  throw new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot name a group by ${typeName(name)}: give text`,
  );
}

function valueBytesMax(options: GroupCacheOptions): number {
  return options.valueBytesMax ?? 4 * 1024 * 1024;
}

/** One value, its key, and changes that go with it. */
function messageBytesMax(options: GroupCacheOptions): number {
  return valueBytesMax(options) + 8 * 1024 * 1024;
}

function channelOptions(options: GroupCacheOptions, timeoutMs: number): ChannelOptions {
  return {
    tls: options.tls?.client,
    maxReceiveMessageBytes: messageBytesMax(options),
    connectTimeoutMs: timeoutMs,
    backoff: { initialMs: 100, maxMs: 2_000 },
    // A peer that is gone without a word: whoever waits for it loads the value itself then.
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
    const text = `Cannot listen on ${listen}: the other peers need an address of this machine; set the option advertise`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  return { host, port };
}
