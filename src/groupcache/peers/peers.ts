// This process's view of the cache's peers. It determines the owner of each key, broadcasts
// changes, and tracks whether changes from other peers may have been missed.
//
// Only listed peers are on the hash ring. An unlisted peer that contacts this process still
// receives changes, because it may have just joined or may have a different list.

import { repeat } from "../../base/async/repeat.ts";
import { HashRing } from "../../base/collections/hash-ring.ts";
import type { Logger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import { hashText } from "../../base/text/hash-text.ts";
import type { Network } from "../../io/net/network.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import type { Change, ExchangeRequest } from "../../wire/generated/groupcache.ts";
import type { GroupPeers } from "../local-group.ts";
import { PeerLink } from "./peer-link.ts";

export interface PeersOptions {
  /** This process's advertised address. */
  readonly address: string;
  /**
   * Maximum time for which a value may still be served here after an unreachable peer has removed
   * it.
   */
  readonly stalenessMs: number;
  readonly timeoutMs: number;
  readonly channel: ChannelOptions;
  /** Called when changes were missed, so that any cached entry may be stale. */
  readonly onGap: () => void;
  /** Called when a change is broadcast again, so that this process applies it again too. */
  readonly onRebroadcast: (change: Change) => void;
  /** Called when a new peer becomes known. */
  readonly onPeer: (link: PeerLink) => void;
}

export interface PeersDependencies {
  readonly clock: Clock;
  readonly network: Network;
  readonly log: Logger;
}

interface Peer {
  readonly link: PeerLink;
  /**
   * A number that changes whenever the peer is added again. The peer uses it to detect that it had
   * been forgotten.
   */
  readonly acquaintance: number;
  isListed: boolean;
  /** The time of the peer's last message, or -Infinity if it has sent none. */
  lastContactMs: number;
  hasLeft: boolean;
}

const maxPeers = 1_000;
/**
 * Maximum number of keys awaiting a repeated broadcast. Beyond it, the whole group is invalidated
 * instead.
 */
const maxRebroadcasts = 1_000;

export class Peers implements GroupPeers {
  readonly #options: PeersOptions;
  readonly #clock: Clock;
  readonly #network: Network;
  readonly #log: Logger;
  readonly #peers = new Map<string, Peer>();
  readonly #heartbeat: { cancel(): void };
  #ring: PeerRing;
  #isLeaving = false;
  #acquaintances = 0;
  #trustedUntilMs = Number.NEGATIVE_INFINITY;
  #isCutOff = false;
  /** Changes awaiting a repeated broadcast, by group and key. */
  readonly #rebroadcasts = new Map<string, { readonly change: Change; readonly dueMs: number }>();
  #rebroadcastTimer: Timer | undefined;

  constructor(options: PeersOptions, { clock, network, log }: PeersDependencies) {
    this.#options = options;
    this.#network = network;
    this.#clock = clock;
    this.#log = log;
    this.#ring = new PeerRing([options.address]);
    this.#heartbeat = repeat(clock, options.stalenessMs / 5, () => void this.#syncAll());
  }

  /** The addresses on the hash ring, including this process. */
  get addresses(): readonly string[] {
    return this.#ring.addresses;
  }

  /** The links to all known peers, listed or not. */
  get links(): readonly PeerLink[] {
    return [...this.#peers.values()].map((peer) => peer.link);
  }

  ownerOf(groupName: string, key: string): PeerLink | undefined {
    if (this.#ring.addresses.length === 1) return undefined;
    const address = this.#ring.ownerOf(ringKey(groupName, key)) as string;
    return this.#peers.get(address)?.link;
  }

  /**
   * Returns a predicate for the keys that `address` owns. The ring that it uses includes `address`,
   * even if that is not listed yet, and excludes `leaving`.
   */
  ownedBy(address: string, groupName: string, leaving?: string): (key: string) => boolean {
    const others = this.#ring.addresses.filter((one) => one !== leaving);
    const ring = new PeerRing([...others, address]);
    return (key) => ring.ownerOf(ringKey(groupName, key)) === address;
  }

  /**
   * Returns the oldest load time that can still be trusted, or -Infinity while every peer has
   * synced within `stalenessMs`. An unreachable peer may have removed any key since its last sync,
   * so entries then live for only `stalenessMs`.
   */
  trustedFromMs(nowMs: number): number {
    if (nowMs < this.#trustedUntilMs) return Number.NEGATIVE_INFINITY;
    const { stalenessMs } = this.#options;
    let syncedMs = nowMs;
    for (const { link, hasLeft } of this.#peers.values()) {
      if (!hasLeft) syncedMs = Math.min(syncedMs, link.syncedMs);
    }
    this.#trustedUntilMs = syncedMs + stalenessMs;
    return nowMs < this.#trustedUntilMs ? Number.NEGATIVE_INFINITY : nowMs - stalenessMs;
  }

  async broadcast(change: Change, owner?: PeerLink): Promise<void> {
    const withoutEntry = { ...change, entry: undefined };
    const delivered = await Promise.all(
      [...this.#peers.values()].map(({ link, hasLeft }) => {
        if (hasLeft && link.failure !== undefined) return true;
        return link.sendChange(link === owner ? change : withoutEntry);
      }),
    );
    if (!change.onlyCopies && delivered.includes(false)) this.#scheduleRebroadcast(withoutEntry);
  }

  /** Replaces the peer list. Resolves when every peer has been contacted or found unreachable. */
  async setListed(addresses: readonly string[]): Promise<void> {
    if (this.#isLeaving) return;
    const listed = new Set(addresses);
    listed.delete(this.#options.address);
    for (const [address, peer] of this.#peers) peer.isListed = listed.has(address);
    for (const address of listed) {
      try {
        const peer = this.#peers.get(address) ?? this.#add(address);
        peer.isListed = true;
      } catch (error) {
        this.#log.warn("cannot add a listed peer", { peer: address, error });
      }
    }
    this.#rebuildRing();
    await this.#syncAll();
  }

  /**
   * Records a peer's heartbeat or its announcement that it is leaving. `hasJustLeft` is true only
   * for the first such announcement.
   */
  recordContact({ address, isLeaving }: ExchangeRequest): Peer & { readonly hasJustLeft: boolean } {
    const peer = this.#peers.get(address) ?? this.#add(address);
    peer.lastContactMs = this.#clock.now();
    if (!isLeaving) peer.link.markReachable();
    const hasChanged = peer.hasLeft !== isLeaving;
    peer.hasLeft = isLeaving;
    if (hasChanged) this.#rebuildRing();
    return { ...peer, hasJustLeft: hasChanged && isLeaving };
  }

  /**
   * Announces to all peers that this process is leaving. Each takes over the entries that it can
   * use before it responds.
   */
  async leave(timeoutMs: number): Promise<void> {
    this.#isLeaving = true;
    this.#heartbeat.cancel();
    this.#rebroadcastTimer?.cancel();
    await Promise.all(this.links.map((link) => link.leave(timeoutMs)));
  }

  async close(): Promise<void> {
    this.#heartbeat.cancel();
    this.#rebroadcastTimer?.cancel();
    const { links } = this;
    this.#peers.clear();
    await Promise.all(links.map((link) => link.close()));
  }

  #add(address: string): Peer {
    const { address: ownAddress, timeoutMs, channel, onGap, onPeer } = this.#options;
    if (this.#peers.size >= maxPeers) {
      const text = `Cannot add ${address} as a peer: the limit of ${maxPeers} peers is reached`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    const link = new PeerLink(
      { address, ownAddress, timeoutMs, channel, onGap },
      {
        clock: this.#clock,
        network: this.#network,
      },
    );
    const acquaintance = ++this.#acquaintances;
    const lastContactMs = Number.NEGATIVE_INFINITY;
    const peer: Peer = { link, acquaintance, isListed: false, lastContactMs, hasLeft: false };
    this.#peers.set(address, peer);
    onPeer(link);
    return peer;
  }

  #rebuildRing(): void {
    const others = [...this.#peers].filter(([, peer]) => peer.isListed && !peer.hasLeft);
    const addresses = others.map(([address]) => address);
    this.#ring = new PeerRing([this.#options.address, ...addresses]);
  }

  async #syncAll(): Promise<void> {
    await Promise.all(this.links.map((link) => link.sync()));
    const nowMs = this.#clock.now();
    for (const [address, { link, isListed, lastContactMs }] of this.#peers) {
      const isAlive =
        link.failure === undefined && nowMs - lastContactMs < this.#options.stalenessMs;
      if (isListed || isAlive) continue;
      this.#peers.delete(address);
      void link.close();
    }
    const isCutOff = this.trustedFromMs(nowMs) !== Number.NEGATIVE_INFINITY;
    if (isCutOff === this.#isCutOff) return;
    this.#isCutOff = isCutOff;
    if (!isCutOff) this.#log.info("all peers are reachable again");
    else
      this.#log.warn(
        "cannot reach all peers; cached values expire early until they are reachable",
        this.#failures(),
      );
  }

  #failures(): Record<string, unknown> {
    const failing = this.links.filter((link) => link.failure !== undefined);
    return { peers: failing.map((link) => link.address), error: failing[0]?.failure };
  }

  /**
   * Schedules a repeated broadcast of a change that some peer missed. That peer may hand its stale
   * value to others until it receives the change or notices that it is cut off. Once that time has
   * passed, all peers drop their copies again.
   */
  #scheduleRebroadcast(change: Change): void {
    const { groupname } = change;
    const key = this.#rebroadcasts.size < maxRebroadcasts ? change.key : undefined;
    const id = JSON.stringify([groupname, key]);
    // Delete the key first, so that the map stays ordered by due time.
    this.#rebroadcasts.delete(id);
    const dueMs = this.#clock.now() + this.#options.stalenessMs + this.#options.timeoutMs;
    this.#rebroadcasts.set(id, { change: { ...change, key, onlyCopies: true }, dueMs });
    this.#startRebroadcastTimer();
  }

  #startRebroadcastTimer(): void {
    const [next] = this.#rebroadcasts.values();
    if (next === undefined || this.#rebroadcastTimer !== undefined) return;
    const broadcastDue = () => {
      this.#rebroadcastTimer = undefined;
      for (const [id, { change, dueMs }] of this.#rebroadcasts) {
        if (dueMs > this.#clock.now()) break;
        this.#rebroadcasts.delete(id);
        this.#options.onRebroadcast(change);
        void this.broadcast(change);
      }
      this.#startRebroadcastTimer();
    };
    const delayMs = Math.max(1, next.dueMs - this.#clock.now());
    this.#rebroadcastTimer = this.#clock.setTimer(delayMs, broadcastDue, { unref: true });
  }
}

function ringKey(groupName: string, key: string): string {
  return `${groupName}/${key}`;
}

/**
 * Assigns keys to peers by consistent hashing. When a peer joins or leaves, only the keys adjacent
 * to its points on the ring move. Peers with the same list compute the same owners.
 */
export class PeerRing {
  /** The peers' addresses, sorted and without duplicates. */
  readonly addresses: readonly string[];
  readonly #ring: HashRing;

  constructor(addresses: Iterable<string>) {
    // Sorting makes every peer break hash ties in the same way.
    this.addresses = [...new Set(addresses)].sort();
    this.#ring = new HashRing(this.addresses.map((name) => ({ name, weight: 1 })));
  }

  /** Returns the address of the key's owner, or undefined if there are no peers. */
  ownerOf(key: string): string | undefined {
    if (this.addresses.length === 0) return undefined;
    return this.addresses[this.#ring.ownerAt(this.#ring.find(hashText(key)))];
  }
}
