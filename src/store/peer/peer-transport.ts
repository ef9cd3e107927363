// The Raft transport. It implements etcd 3.7's rafthttp protocol, so a peer may be a Portal or an
// etcd member. It routes outgoing messages to their peers and delivers incoming messages to the
// member.
//
// A slow peer cannot block the transport, because every queue is bounded and belongs to one peer.
// The member's handler is never called from within one of the member's own calls.

import type { ServerResponse } from "node:http";
import { assert } from "../../base/assert.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { Timer } from "../../io/time/clock.ts";
import { type Message, MessageType } from "../raft/message.ts";
import { Peer } from "./peer.ts";
import { defaultPeerLimits, type PeerContext, type PeerLimits } from "./peer-context.ts";
import { PeerDialer, type PeerDialTls } from "./peer-dialer.ts";
import { type PeerCounters, PeerMetrics } from "./peer-metrics.ts";
import { formatId, type PeerIdentity } from "./peer-protocol.ts";
import { parsePeerUrl } from "./peer-url.ts";
import { Remote } from "./pipeline.ts";
import type { StreamKind } from "./stream/stream-encoder.ts";
import type { PeerHealth, SnapshotFile, Transport, TransportHandler } from "./types.ts";

export interface PeerTransportOptions {
  readonly identity: PeerIdentity;
  /** TLS options for dialing https and unixs URLs. */
  readonly tls?: PeerDialTls | undefined;
  /** The source address of outgoing connections. By default the operating system chooses it. */
  readonly localAddress?: string | undefined;
  readonly limits?: Partial<PeerLimits>;
}

export type PeerTransportDependencies = Pick<PeerContext, "clock" | "disk" | "random" | "log">;

/**
 * Maximum number of remotes, which are senders that are not known members yet. Further senders get
 * no Raft replies.
 */
const maxRemotes = 16;
const ticksPerIdleTimeout = 6;

export class PeerTransport implements Transport {
  readonly metrics = new PeerMetrics();
  /** The context that is shared with this member's PeerServer. */
  readonly context: PeerContext;
  readonly #dialer: PeerDialer;
  readonly #log: Logger;
  readonly #peers = new Map<bigint, Peer>();
  readonly #remotes = new Map<bigint, Remote>();
  readonly #unreachable = new Set<bigint>();
  readonly #closing = new Set<Promise<void>>();
  #handler: TransportHandler | undefined = undefined;
  #ticker: Timer | undefined = undefined;
  #tickedMs = 0;
  #closed = false;

  constructor(options: PeerTransportOptions, dependencies: PeerTransportDependencies) {
    const limits = { ...defaultPeerLimits, ...options.limits };
    const { clock, disk, random } = dependencies;
    this.#log = dependencies.log.named("peer/transport");
    this.#dialer = new PeerDialer(clock, limits.dialTimeoutMs, options.tls, options.localAddress);
    const handler = (): TransportHandler => this.#startedHandler();
    this.context = {
      identity: options.identity,
      limits,
      clock,
      disk,
      random,
      log: this.#log,
      metrics: this.metrics,
      dialer: this.#dialer,
      get handler() {
        return handler();
      },
      reportUnreachable: (id) => this.#reportUnreachable(id),
      reportGone: (id) => this.#reportGone(id),
      reportSnapshotSent: (id, ok) => this.#reportSnapshotSent(id, ok),
      receive: (messages, from) => this.#receive(messages, from),
    };
  }

  /** False before `start` and after `close`. Requests from peers then get status 503. */
  get isStarted(): boolean {
    return this.#handler !== undefined && !this.#closed;
  }

  start(handler: TransportHandler): void {
    assert(this.#handler === undefined, "the transport was already started");
    this.#handler = handler;
    this.#tickedMs = this.context.clock.now();
    for (const peer of this.#peers.values()) peer.start();
    this.#scheduleTick();
  }

  send(messages: readonly Message[]): void {
    const touched: Peer[] = [];
    for (const message of messages) {
      const peer = this.#peers.get(message.to);
      if (message.type === MessageType.snap) this.#rejectSnapshot(message);
      else if (peer === undefined) this.#remotes.get(message.to)?.send(message);
      else if (peer.stage(message)) touched.push(peer);
    }
    for (const peer of touched) peer.flush();
  }

  async invite(message: Message): Promise<boolean> {
    return this.#peers.get(message.to)?.sendSnapshot(message) ?? false;
  }

  sendSnapshot(message: Message, file: SnapshotFile): void {
    const peer = this.#peers.get(message.to);
    if (peer !== undefined) void peer.sendSnapshot(message, file);
    else this.#reportSnapshotSent(message.to, false);
  }

  takesArchives(id: bigint): boolean {
    return this.#peers.get(id)?.takesArchives ?? false;
  }

  answersPolls(id: bigint): boolean {
    return this.#peers.get(id)?.answersPolls ?? false;
  }

  takesForwards(id: bigint): boolean | undefined {
    return this.#peers.get(id)?.takesForwards;
  }

  screensWrites(id: bigint): boolean {
    return this.#peers.get(id)?.screensWrites ?? false;
  }

  reportsHealth(id: bigint): boolean | undefined {
    return this.#peers.get(id)?.reportsHealth;
  }

  addPeer(id: bigint, urls: readonly string[]): void {
    if (this.#closed || id === this.context.identity.memberId || this.#peers.has(id)) return;
    this.#remotes.get(id)?.close();
    this.#remotes.delete(id);
    const peer = new Peer(this.context, id, urls);
    this.#peers.set(id, peer);
    this.#log.info("added remote peer", {
      "remote-peer-id": formatId(id),
      "remote-peer-urls": urls,
    });
    if (this.#handler !== undefined) peer.start();
  }

  updatePeer(id: bigint, urls: readonly string[]): void {
    if (this.#peers.get(id)?.update(urls) !== true) return;
    this.#log.info("updated remote peer", {
      "updated-remote-peer-id": formatId(id),
      "updated-remote-peer-urls": urls,
    });
  }

  removePeer(id: bigint): void {
    this.#remotes.get(id)?.close();
    this.#remotes.delete(id);
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    this.#peers.delete(id);
    this.#trackClose(peer.close());
    this.#log.info("removed remote peer", { "removed-remote-peer-id": formatId(id) });
  }

  health(): readonly PeerHealth[] {
    return [...this.#peers.values()].map((peer) => peer.health());
  }

  /** Returns how many of the four streams with a peer (two in each direction) are connected. */
  streamsWith(id: bigint): number {
    return this.#peers.get(id)?.streams ?? 0;
  }

  outboundOnlyPeers(): readonly bigint[] {
    return [...this.#peers.values()].filter((peer) => peer.isOutboundOnly).map(({ id }) => id);
  }

  /** Sets the TLS options for new outgoing connections. */
  setTls(tls: PeerDialTls | undefined): void {
    this.#dialer.setTls(tls);
  }

  hasPeer(id: bigint): boolean {
    return this.#peers.has(id);
  }

  /** Attaches a stream that a peer has opened. The response headers must have been sent. */
  attach(id: bigint, kind: StreamKind, response: ServerResponse): void {
    this.#peers.get(id)?.attach(kind, response);
  }

  /** Records the URLs of a sender that is not a known member yet, so that replies can reach it. */
  learnRemote(id: bigint, urls: readonly string[]): void {
    const { identity, handler } = this.context;
    if (this.#closed || id === 0n || id === identity.memberId || this.#peers.has(id)) return;
    if (this.#remotes.has(id) || this.#remotes.size >= maxRemotes || handler.isRemoved(id)) return;
    if (!urls.some((url) => parsePeerUrl(url) !== undefined)) return;
    this.#remotes.set(id, new Remote(this.context, id, urls));
    this.#log.info("added new remote peer", {
      "remote-peer-id": formatId(id),
      "remote-peer-urls": urls,
    });
    handler.onUnknownPeer?.(id, urls);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#ticker?.cancel();
    for (const remote of this.#remotes.values()) remote.close();
    for (const peer of this.#peers.values()) this.#trackClose(peer.close());
    this.#peers.clear();
    this.#remotes.clear();
    await Promise.all(this.#closing);
    this.#dialer.close();
  }

  #startedHandler(): TransportHandler {
    assert(
      this.#handler !== undefined,
      "the transport must be started before it handles peer traffic",
    );
    return this.#handler;
  }

  #trackClose(closing: Promise<void>): void {
    this.#closing.add(closing);
    void closing.finally(() => this.#closing.delete(closing));
  }

  /**
   * Fails a MsgSnap that was passed to `send`. Without its database file, it would make the
   * receiver lose data.
   */
  #rejectSnapshot(message: Message): void {
    this.#log.warn("refused to send a snapshot without its file", {
      "remote-peer-id": formatId(message.to),
    });
    this.#reportSnapshotSent(message.to, false);
  }

  #receive(messages: readonly Message[], from: PeerCounters): void {
    if (this.#closed) return;
    const accepted = messages.every((message) => this.#isAcceptable(message))
      ? messages
      : messages.filter((message) => this.#isAcceptable(message));
    if (accepted.length < messages.length) {
      from.receiveFailures.value += messages.length - accepted.length;
      this.#log.warn(
        "rejected Raft messages with a removed sender, a wrong recipient or a local-only type",
        {
          "remote-peer-id": formatId(from.id),
          messages: messages.length - accepted.length,
        },
      );
    }
    if (accepted.length === 0) return;
    this.#peers.get(from.id)?.onMessagesReceived();
    this.#startedHandler().onMessages(accepted);
  }

  #isAcceptable(message: Message): boolean {
    return (
      message.to === this.context.identity.memberId &&
      rejectedTypes[message.type] !== true &&
      !this.#startedHandler().isRemoved(message.from)
    );
  }

  #reportGone(id: bigint): void {
    if (this.#peers.has(id) && !this.#closed) this.#handler?.onGone(id);
  }

  #reportUnreachable(id: bigint): void {
    if (this.#unreachable.size === 0) {
      queueMicrotask(() => {
        const ids = [...this.#unreachable];
        this.#unreachable.clear();
        if (this.isStarted) for (const one of ids) this.#handler?.onUnreachable(one);
      });
    }
    this.#unreachable.add(id);
  }

  #reportSnapshotSent(id: bigint, ok: boolean): void {
    queueMicrotask(() => this.#handler?.onSnapshotSent(id, ok));
  }

  #scheduleTick(): void {
    const delayMs = this.context.limits.idleTimeoutMs / ticksPerIdleTimeout;
    this.#ticker = this.context.clock.setTimer(delayMs, () => this.#tick(delayMs), { unref: true });
  }

  #tick(delayMs: number): void {
    const nowMs = this.context.clock.now();
    // A late tick means that this process was suspended or busy. Data from peers may still be
    // unread, so they are not idle.
    const hasStalled = nowMs - this.#tickedMs > delayMs * 2;
    this.#tickedMs = nowMs;
    for (const peer of this.#peers.values()) {
      if (hasStalled) peer.resetIdleTimeouts(nowMs);
      peer.tick(nowMs);
    }
    this.#scheduleTick();
  }
}

/**
 * The message types that are rejected from streams and POSTs: local messages, and MsgSnap, which
 * must arrive with its file.
 */
const rejectedTypes: boolean[] = [];
for (const type of [
  MessageType.hup,
  MessageType.beat,
  MessageType.snap,
  MessageType.unreachable,
  MessageType.snapStatus,
  MessageType.checkQuorum,
  MessageType.storageAppend,
  MessageType.storageAppendResp,
  MessageType.storageApply,
  MessageType.storageApplyResp,
]) {
  rejectedTypes[type] = true;
}
