// A registry that uses multicast DNS and needs no server. Each process announces its nodes
// periodically, and caches the announcements of others until their TTL expires. There is no
// authentication, so any host on the local network can take part.

import { randomBytes } from "node:crypto";
import { repeat } from "../../base/async/repeat.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { ClosedError } from "../../client/errors.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import { EventHub, type WatchOptions } from "./event-hub.ts";
import {
  type Announcement,
  fitToPacket,
  fromDnsRecords,
  serviceType,
  toDnsRecords,
} from "./mdns-records.ts";
import { type DnsRecord, type MdnsOptions, MdnsSocket } from "./mdns-socket.ts";
import type { RegisterOptions, Registry, RegistryEvent, ServiceRecord } from "./registry.ts";
import { isStillListed, type NodeRecord, nodeRecords } from "./service-record.ts";
import { ServiceTable } from "./service-table.ts";

/** The network settings and limits of an `MdnsRegistry`. */
export interface MdnsRegistryOptions extends MdnsOptions {
  /**
   * How long to wait for responses when a service is not known yet, in milliseconds. Default 500.
   */
  readonly answerMs?: number;
  /** Maximum number of remote nodes to keep. Further nodes are ignored. Default 4,096. */
  readonly nodesMax?: number;
}

/** The clock and logger of an `MdnsRegistry`. */
export interface MdnsRegistryDependencies {
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives reports of background failures. By default, nothing is logged. */
  readonly log?: Logger;
}

interface RemoteNode {
  readonly record: NodeRecord;
  readonly sender: string;
  readonly untilMs: number;
}

const defaultTtlMs = 10_000;
const maxTtlSeconds = 3_600;
const tickMs = 500;
/** Responses are delayed so that simultaneous queries share one. */
const answerDelayMs = 20;
/** Target size of a packet. Most networks have an MTU of 1,500 bytes. */
const packetBytes = 1_300;

const rules = new ComponentRules<MdnsRegistryOptions & CommonOptions>("an MdnsRegistry", {
  interface: Kind.text,
  port: Kind.number,
  answerMs: Kind.timeout,
  nodesMax: Kind.number,
  ...commonKinds,
});

/** A registry that uses multicast DNS, without a server or authentication. */
export class MdnsRegistry implements Registry {
  readonly name = "mdns";
  readonly isLocal = true;
  readonly #options: MdnsRegistryOptions;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #sender = randomBytes(8).toString("hex");
  readonly #table = new ServiceTable();
  readonly #events = new EventHub();
  readonly #own = new Map<string, Announcement>();
  readonly #remote = new Map<string, RemoteNode>();
  #ticker: { cancel(): void } | undefined;
  #socket: Promise<MdnsSocket> | undefined;
  #pendingQuery: Promise<void> | undefined;
  #responseTimer: Timer | undefined;
  #announcedAtMs = 0;
  #isFull = false;
  #isClosed = false;

  constructor(
    rawOptions: MdnsRegistryOptions & MdnsRegistryDependencies = {},
    dependencies: MdnsRegistryDependencies = {},
  ) {
    const options = { ...rules.read(rawOptions), ...dependencies };
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.#log = (options.log ?? silentLogger).named("registry");
  }

  async register(service: ServiceRecord, options: RegisterOptions = {}): Promise<void> {
    const ttlSeconds = Math.max(1, Math.ceil((options.ttlMs ?? defaultTtlMs) / 1_000));
    const nodes = nodeRecords(service).map((record): Announcement => {
      return { record: fitToPacket(record), sender: this.#sender, ttlSeconds };
    });
    const socket = await this.#open();
    for (const node of nodes) {
      const key = keyOf(node.record);
      this.#remote.delete(key);
      this.#own.set(key, node);
      this.#events.send(this.#table.put(node.record));
    }
    await sendInPackets(socket, nodes);
  }

  /**
   * Announces that the nodes have left. A process that misses the packets keeps using them until
   * their TTL expires.
   */
  async deregister(service: ServiceRecord): Promise<void> {
    const keys = service.nodes.flatMap((node) => {
      const key = keyOf({ name: service.name, nodes: [node] });
      return isStillListed(this.#own.get(key)?.record, node) ? [key] : [];
    });
    await this.#leave(keys);
  }

  async getService(name: string): Promise<readonly ServiceRecord[]> {
    await this.#open();
    if (this.#table.get(name).length === 0) await this.#query(name);
    return this.#table.get(name);
  }

  async listServices(): Promise<readonly string[]> {
    await this.#query();
    return this.#table.names();
  }

  watch(options: WatchOptions = {}): AsyncIterable<RegistryEvent> {
    const feed = this.#events.watch(options);
    // If multicast is unavailable, the watch fails with that error.
    this.#open().catch((error) => feed.end(error));
    return feed;
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    // If the goodbye packets cannot be sent, the records expire anyway.
    await this.#leave([...this.#own.keys()]).catch(() => undefined);
    this.#isClosed = true;
    this.#ticker?.cancel();
    this.#responseTimer?.cancel();
    this.#events.close();
    // A failure to open the socket was already reported to the call that needed it.
    await this.#socket?.then((socket) => socket.close()).catch(() => undefined);
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #open(): Promise<MdnsSocket> {
    if (this.#isClosed) return Promise.reject(new ClosedError("The mdns registry"));
    if (this.#socket !== undefined) return this.#socket;
    const opening = MdnsSocket.open(this.#options, {
      onQuery: (names) => this.#onQuery(names),
      onRecords: (records) => this.#onRecords(records),
    });
    this.#socket = opening;
    opening.then(
      () => {
        if (!this.#isClosed) this.#ticker = repeat(this.#clock, tickMs, () => this.#tick());
      },
      () => {
        this.#socket = undefined; // The next call tries again.
      },
    );
    return opening;
  }

  /** Sends a query. Resolves when the response period ends or the service `wanted` appears. */
  async #query(wanted?: string): Promise<void> {
    const socket = await this.#open();
    this.#pendingQuery ??= socket
      .query(serviceType)
      .then(() => delay(this.#clock, this.#options.answerMs ?? 500))
      .finally(() => {
        this.#pendingQuery = undefined;
      });
    if (wanted === undefined) return this.#pendingQuery;
    const isEnough = new AbortController();
    const events = this.#events.watch({ service: wanted, signal: isEnough.signal });
    await Promise.race([this.#pendingQuery, events.next()]).finally(() => isEnough.abort());
  }

  #onQuery(names: readonly string[]): void {
    if (this.#own.size === 0 || this.#responseTimer !== undefined || !names.includes(serviceType))
      return;
    this.#responseTimer = this.#clock.setTimer(answerDelayMs, () => {
      this.#responseTimer = undefined;
      this.#announceAll();
    });
  }

  #onRecords(records: readonly DnsRecord[]): void {
    const { nodesMax = 4_096 } = this.#options;
    for (const { record, sender, ttlSeconds } of fromDnsRecords(records)) {
      const key = keyOf(record);
      if (sender === this.#sender) continue;
      if (this.#own.has(key)) {
        // Another node with this id has left, so listeners may have dropped the id. Announce it
        // again.
        if (ttlSeconds === 0) this.#onQuery([serviceType]);
        continue;
      }
      const known = this.#remote.get(key);
      if (ttlSeconds === 0) {
        // Ignore the goodbye if another process has taken over the id.
        if (known?.sender === sender) this.#forget(key, record);
      } else if (known !== undefined || this.#remote.size < nodesMax) {
        const untilMs = this.#clock.now() + Math.min(ttlSeconds, maxTtlSeconds) * 1_000;
        this.#remote.set(key, { record, sender, untilMs });
        this.#events.send(this.#table.put(record));
      } else if (!this.#isFull) {
        this.#isFull = true; // Warn only once.
        this.#log.warn("ignoring nodes on the network beyond nodesMax", { nodesMax });
      }
    }
  }

  /** Expires remote nodes, and announces the local ones again before their TTL runs out. */
  #tick(): void {
    const now = this.#clock.now();
    for (const [key, { record, untilMs }] of this.#remote) {
      if (untilMs <= now) this.#forget(key, record);
    }
    const seconds = Math.min(...[...this.#own.values()].map(({ ttlSeconds }) => ttlSeconds));
    if (now - this.#announcedAtMs >= (seconds * 1_000) / 3) this.#announceAll();
  }

  #forget(key: string, { name, nodes: [{ id }] }: NodeRecord): void {
    this.#remote.delete(key);
    this.#events.send(this.#table.delete(name, id));
  }

  #announceAll(): void {
    this.#announcedAtMs = this.#clock.now();
    this.#socket
      ?.then((socket) => sendInPackets(socket, [...this.#own.values()]))
      .catch((error: unknown) => this.#log.warn("cannot announce the services", { error }));
  }

  async #leave(keys: readonly string[]): Promise<void> {
    const left: Announcement[] = [];
    for (const key of keys) {
      const own = this.#own.get(key);
      if (own === undefined) continue;
      this.#own.delete(key);
      this.#events.send(this.#table.delete(own.record.name, own.record.nodes[0].id));
      left.push({ ...own, ttlSeconds: 0 });
    }
    if (left.length === 0) return;
    const socket = await this.#open();
    await sendInPackets(socket, left);
    await sendInPackets(socket, left); // Send twice, in case a packet is lost.
  }
}

async function sendInPackets(socket: MdnsSocket, nodes: readonly Announcement[]): Promise<void> {
  let packet: DnsRecord[] = [];
  let bytes = 0;
  for (const node of nodes) {
    const size = JSON.stringify(node).length;
    if (packet.length > 0 && bytes + size > packetBytes) {
      await socket.announce(packet);
      packet = [];
      bytes = 0;
    }
    packet.push(...toDnsRecords(node));
    bytes += size;
  }
  if (packet.length > 0) await socket.announce(packet);
}

function keyOf({ name, nodes }: { name: string; nodes: readonly { readonly id: string }[] }) {
  return `${name}\n${nodes[0]?.id}`;
}
