// All peers of a cache, as this process knows them: who owns a key, who has to hear of changes, and whether anybody may
// have changed something that was not heard here. Who is listed is on the ring. Who is not, but says that it is there, is
// told of changes all the same: it may have joined a moment ago, or see another list.

import { repeat } from "../base/async/repeat.ts";
import type { Logger } from "../base/log/logger.ts";
import { Status, StatusError } from "../base/status.ts";
import type { Network } from "../io/net/network.ts";
import type { Clock, Timer } from "../io/time/clock.ts";
import type { ChannelOptions } from "../rpc/grpc/client/channel.ts";
import type { Change, ExchangeRequest } from "../wire/generated/groupcache.ts";
import type { GroupPeers } from "./local-group.ts";
import { PeerLink } from "./peer-link.ts";
import { PeerRing } from "./peer-ring.ts";

export interface PeersOptions {
  /** Where this process serves, as the others know it. */
  readonly address: string;
  /** How long a value may be given here after a peer that can not be reached has removed it. */
  readonly stalenessMs: number;
  readonly timeoutMs: number;
  readonly channel: ChannelOptions;
  /** Changes were missed: all that is kept may be old. */
  readonly onGap: () => void;
  /** A change is told once more, which goes for this process too. */
  readonly onAgain: (change: Change) => void;
  /** There is one more. */
  readonly onPeer: (link: PeerLink) => void;
}

export interface PeersDependencies {
  readonly clock: Clock;
  readonly network: Network;
  readonly log: Logger;
}

interface Peer {
  readonly link: PeerLink;
  /** Another one each time that the peer becomes known. */
  readonly acquaintance: number;
  isListed: boolean;
  /** When it said something last; -Infinity: never. */
  heardMs: number;
  hasLeft: boolean;
}

const maxPeers = 1_000;
/** Changes that are told again one by one; with more of them it is the whole group. */
const maxAgain = 1_000;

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
  #inTouchUntilMs = Number.NEGATIVE_INFINITY;
  #isCutOff = false;
  /** Changes to tell again, by group and key. */
  readonly #again = new Map<string, { readonly change: Change; readonly dueMs: number }>();
  #againTimer: Timer | undefined;

  constructor(options: PeersOptions, { clock, network, log }: PeersDependencies) {
    this.#options = options;
    this.#network = network;
    this.#clock = clock;
    this.#log = log;
    this.#ring = new PeerRing([options.address]);
    this.#heartbeat = repeat(clock, options.stalenessMs / 5, () => void this.#keepInTouch());
  }

  /** Who is on the ring, this process among them. */
  get addresses(): readonly string[] {
    return this.#ring.addresses;
  }

  /** Ways to all that are known. */
  get links(): readonly PeerLink[] {
    return [...this.#peers.values()].map((peer) => peer.link);
  }

  ownerOf(groupName: string, key: string): PeerLink | undefined {
    if (this.#ring.addresses.length === 1) return undefined;
    const address = this.#ring.ownerOf(ringKey(groupName, key)) as string;
    return this.#peers.get(address)?.link;
  }

  /** Whether the key belongs to `address`, which may not be on the ring yet; `leaving` is not on it any more. */
  ownedBy(address: string, groupName: string, leaving?: string): (key: string) => boolean {
    const others = this.#ring.addresses.filter((one) => one !== leaving);
    const ring = new PeerRing([...others, address]);
    return (key) => ring.ownerOf(ringKey(groupName, key)) === address;
  }

  /**
   * What was loaded before may have been removed by a peer that can not be reached: that is known only of the time up to
   * the last word from each. -Infinity while all are in touch.
   */
  trustedFromMs(nowMs: number): number {
    if (nowMs < this.#inTouchUntilMs) return Number.NEGATIVE_INFINITY;
    const { stalenessMs } = this.#options;
    let syncedMs = nowMs;
    for (const { link, hasLeft } of this.#peers.values()) {
      if (!hasLeft) syncedMs = Math.min(syncedMs, link.syncedMs);
    }
    this.#inTouchUntilMs = syncedMs + stalenessMs;
    return nowMs < this.#inTouchUntilMs ? Number.NEGATIVE_INFINITY : nowMs - stalenessMs;
  }

  async tell(change: Change, owner?: PeerLink): Promise<void> {
    const withoutEntry = { ...change, entry: undefined };
    const told = await Promise.all(
      [...this.#peers.values()].map(({ link, hasLeft }) => {
        if (hasLeft && link.failure !== undefined) return true;
        return link.tell(link === owner ? change : withoutEntry);
      }),
    );
    if (!change.onlyCopies && told.includes(false)) this.#tellAgain(withoutEntry);
  }

  /**
   * The others, as a list or a directory has them. Resolves when each has heard of this process, or could not be
   * reached.
   */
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
        this.#log.warn("cannot use a peer of the list", { peer: address, error });
      }
    }
    this.#makeRing();
    await this.#keepInTouch();
  }

  /** A peer says that it is there, or that it leaves; `hasJustLeft` the first time that it says so. */
  hear({ address, isLeaving }: ExchangeRequest): Peer & { readonly hasJustLeft: boolean } {
    const peer = this.#peers.get(address) ?? this.#add(address);
    peer.heardMs = this.#clock.now();
    if (!isLeaving) peer.link.expect();
    const isNews = peer.hasLeft !== isLeaving;
    peer.hasLeft = isLeaving;
    if (isNews) this.#makeRing();
    return { ...peer, hasJustLeft: isNews && isLeaving };
  }

  /** Tells all others that this process ends; each takes what it can use before it answers. */
  async leave(timeoutMs: number): Promise<void> {
    this.#isLeaving = true;
    this.#heartbeat.cancel();
    this.#againTimer?.cancel();
    await Promise.all(this.links.map((link) => link.leave(timeoutMs)));
  }

  async close(): Promise<void> {
    this.#heartbeat.cancel();
    this.#againTimer?.cancel();
    const { links } = this;
    this.#peers.clear();
    await Promise.all(links.map((link) => link.close()));
  }

  #add(address: string): Peer {
    const { address: ownAddress, timeoutMs, channel, onGap, onPeer } = this.#options;
    if (this.#peers.size >= maxPeers) {
      const text = `Cannot take ${address} as a peer: there are ${maxPeers} already`;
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
    const heardMs = Number.NEGATIVE_INFINITY;
    const peer: Peer = { link, acquaintance, isListed: false, heardMs, hasLeft: false };
    this.#peers.set(address, peer);
    onPeer(link);
    return peer;
  }

  #makeRing(): void {
    const others = [...this.#peers].filter(([, peer]) => peer.isListed && !peer.hasLeft);
    const addresses = others.map(([address]) => address);
    this.#ring = new PeerRing([this.#options.address, ...addresses]);
  }

  async #keepInTouch(): Promise<void> {
    await Promise.all(this.links.map((link) => link.sync()));
    const nowMs = this.#clock.now();
    for (const [address, { link, isListed, heardMs }] of this.#peers) {
      const isThere = link.failure === undefined && nowMs - heardMs < this.#options.stalenessMs;
      if (isListed || isThere) continue;
      this.#peers.delete(address);
      void link.close();
    }
    const isCutOff = this.trustedFromMs(nowMs) !== Number.NEGATIVE_INFINITY;
    if (isCutOff === this.#isCutOff) return;
    this.#isCutOff = isCutOff;
    if (!isCutOff) this.#log.info("all peers can be reached again");
    else this.#log.warn("cannot reach all peers: values live shortly until then", this.#failures());
  }

  #failures(): Record<string, unknown> {
    const failing = this.links.filter((link) => link.failure !== undefined);
    return { peers: failing.map((link) => link.address), error: failing[0]?.failure };
  }

  /**
   * Who did not hear of a change may give its old value to others, until it hears of it or knows that it is cut off. After
   * that time all forget their copies once more.
   */
  #tellAgain(change: Change): void {
    const { groupname } = change;
    const key = this.#again.size < maxAgain ? change.key : undefined;
    const id = JSON.stringify([groupname, key]);
    // At the end, so that the map is in the order of time.
    this.#again.delete(id);
    const dueMs = this.#clock.now() + this.#options.stalenessMs + this.#options.timeoutMs;
    this.#again.set(id, { change: { ...change, key, onlyCopies: true }, dueMs });
    this.#waitForAgain();
  }

  #waitForAgain(): void {
    const [next] = this.#again.values();
    if (next === undefined || this.#againTimer !== undefined) return;
    const tellDue = () => {
      this.#againTimer = undefined;
      for (const [id, { change, dueMs }] of this.#again) {
        if (dueMs > this.#clock.now()) break;
        this.#again.delete(id);
        this.#options.onAgain(change);
        void this.tell(change);
      }
      this.#waitForAgain();
    };
    const delayMs = Math.max(1, next.dueMs - this.#clock.now());
    this.#againTimer = this.#clock.setTimer(delayMs, tellDue, { unref: true });
  }
}

function ringKey(groupName: string, key: string): string {
  return `${groupName}/${key}`;
}
