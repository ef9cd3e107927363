// The connection to one remote peer, and the queue of changes to send to it.
//
// Changes are sent in order, in batches, with one call in flight. The changes of a failed call are
// kept as plain removals for the next call. If too many accumulate, the peer is asked to clear
// everything instead. A call without changes serves as a heartbeat.

import type { Network } from "../../io/net/network.ts";
import type { Clock } from "../../io/time/clock.ts";
import { Channel, type ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import { createClient } from "../../rpc/grpc/client/client.ts";
import type { Client } from "../../rpc/grpc/client-types.ts";
import {
  type Change,
  type ExchangeResponse,
  type FetchResponse,
  GroupCachePeerDefinition,
  type TakeOverResponse,
} from "../../wire/generated/groupcache.ts";
import type { LocalGroup, Owner } from "../local-group.ts";

export interface PeerLinkOptions {
  readonly address: string;
  /** This process's own advertised address. */
  readonly ownAddress: string;
  readonly timeoutMs: number;
  readonly channel: ChannelOptions;
  /**
   * Called when the peer had forgotten this process, and so did not send it changes for a while.
   */
  readonly onGap: () => void;
}

interface Waiting {
  /**
   * The change to send. It is undefined if a pending "remove everything" covers it, or if the
   * waiter only needs the earlier changes to be delivered.
   */
  readonly change: Change | undefined;
  readonly settle: (isDelivered: boolean) => void;
}

/**
 * Limits in bytes for the changes in one call, the queued changes and the remembered missed
 * removals.
 */
const maxCallBytes = 1024 * 1024;
const maxWaitingBytes = 16 * 1024 * 1024;
const maxMissedBytes = 2 * 1024 * 1024;
const takeOverTimeoutMs = 30_000;

export class PeerLink implements Owner {
  readonly address: string;
  readonly #options: PeerLinkOptions;
  readonly #clock: Clock;
  readonly #channel: Channel;
  readonly #client: Client<typeof GroupCachePeerDefinition>;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** Removals that the peer has missed, by group and key. */
  readonly #missed = new Map<string, Change>();
  #missedBytes = 0;
  #missedEverything = false;
  #behindSinceMs: number | undefined;
  #sending: Promise<boolean> | undefined;
  #failure: unknown;
  #isExpected = false;
  #isLeaving = false;
  #syncedMs: number;
  #last: Pick<ExchangeResponse, "instance" | "acquaintance"> | undefined;

  constructor(
    options: PeerLinkOptions,
    { clock, network }: { readonly clock: Clock; readonly network: Network },
  ) {
    this.address = options.address;
    this.#options = options;
    this.#clock = clock;
    this.#syncedMs = clock.now();
    this.#channel = new Channel(options.address, { proxy: false, ...options.channel }, { network });
    this.#client = createClient(GroupCachePeerDefinition, this.#channel);
  }

  /** The error of the last call to the peer, or undefined if it succeeded. */
  get failure(): unknown {
    return this.#failure;
  }

  /** The time up to which this process has received all of the peer's changes. */
  get syncedMs(): number {
    return this.#syncedMs;
  }

  /** How long the oldest undelivered change has been waiting for the peer. */
  get behindMs(): number {
    if (this.#behindSinceMs === undefined) return 0;
    return Math.ceil(this.#clock.now() - this.#behindSinceMs);
  }

  async fetch(
    groupname: string,
    key: string,
    epoch: number,
    timeoutMs: number,
  ): Promise<FetchResponse> {
    // Deliver missed changes first. Otherwise the peer could return a value that was removed here.
    const hasMissed =
      this.#missed.size > 0 || this.#missedEverything || this.#failure !== undefined;
    if (hasMissed && !(await this.#catchUp())) throw this.#failure;
    return this.#client.fetch({ groupname, key, epoch }, { timeoutMs });
  }

  /** Streams the peer's entries that this process now owns. */
  takeOver(
    group: LocalGroup,
    maxBytes: number,
    signal: AbortSignal,
  ): AsyncIterable<TakeOverResponse> {
    const { ownAddress: address } = this.#options;
    const { name: groupname, epoch } = group;
    const options = { signal, timeoutMs: takeOverTimeoutMs };
    return this.#client.takeOver({ address, groupname, bytesMax: maxBytes, epoch }, options);
  }

  /**
   * Sends a change and resolves to true when the peer has applied it. Resolves to false if the peer
   * is unreachable, in which case the change is delivered later.
   */
  sendChange(change: Change): Promise<boolean> {
    this.#behindSinceMs ??= this.#clock.now();
    if (this.#failure !== undefined) {
      this.#recordMissed(change);
      return Promise.resolve(false);
    }
    return new Promise((settle) => {
      const bytes = sizeOf(change);
      if (this.#waitingBytes + bytes > maxWaitingBytes) {
        this.#missedEverything = true;
        this.#waiting.push({ change: undefined, settle });
      } else {
        this.#waitingBytes += bytes;
        this.#waiting.push({ change, settle });
      }
      void this.sync();
    });
  }

  /**
   * Sends all pending changes, or a heartbeat if there are none. Resolves to false if the peer is
   * unreachable.
   */
  sync(): Promise<boolean> {
    this.#sending ??= this.#sendAll();
    return this.#sending;
  }

  /**
   * Clears the failure state after the peer has contacted this process, which shows that it is or
   * will soon be reachable.
   */
  markReachable(): void {
    if (this.#failure === undefined) return;
    this.#failure = undefined;
    this.#isExpected = true;
    void this.sync();
  }

  /**
   * Announces that this process is leaving. The peer takes over the entries that it can use before
   * it responds.
   */
  async leave(timeoutMs: number): Promise<void> {
    // An earlier call must not arrive after the announcement, or the peer would treat this process
    // as having rejoined.
    await this.#sending;
    this.#isLeaving = true;
    await this.#send(timeoutMs);
  }

  async close(): Promise<void> {
    this.#failure ??= new Error("closed");
    await this.#channel.close();
  }

  /**
   * Waits until the changes queued so far are delivered. Unlike `sync`, it ignores later changes,
   * which may never stop arriving.
   */
  #catchUp(): Promise<boolean> {
    return new Promise((settle) => {
      this.#waiting.push({ change: undefined, settle });
      void this.sync();
    });
  }

  async #sendAll(): Promise<boolean> {
    let isDelivered: boolean;
    do {
      isDelivered = await this.#send(this.#options.timeoutMs);
    } while (isDelivered && this.#hasMore);
    // Clear this synchronously after the last check, so that any later change starts a new send
    // loop.
    this.#sending = undefined;
    return isDelivered;
  }

  get #hasMore(): boolean {
    return this.#waiting.length > 0 || this.#missed.size > 0 || this.#missedEverything;
  }

  async #send(timeoutMs: number): Promise<boolean> {
    const removeEverything = this.#missedEverything;
    this.#missedEverything = false;
    const missed = [...this.#missed.values()];
    const batch = this.#takeBatch();
    const changes = batch.flatMap(({ change }) => change ?? []);
    const sentMs = this.#clock.now();
    try {
      const response = await this.#client.exchange(
        {
          address: this.#options.ownAddress,
          changes: [...missed, ...changes],
          removeEverything,
          isLeaving: this.#isLeaving,
        },
        { timeoutMs, waitForReady: this.#isExpected },
      );
      for (const change of missed) this.#forget(change);
      this.#failure = undefined;
      this.#behindSinceMs = this.#hasMore ? sentMs : undefined;
      this.#onResponse(response, sentMs);
    } catch (error) {
      this.#failure = error;
      this.#missedEverything ||= removeEverything;
      // Release all waiters, because callers must not block on an unreachable peer.
      batch.push(...this.#waiting);
      this.#waiting = [];
      this.#waitingBytes = 0;
      for (const { change } of batch) if (change !== undefined) this.#recordMissed(change);
    }
    this.#isExpected = false;
    const isDelivered = this.#failure === undefined;
    for (const { settle } of batch) settle(isDelivered);
    return isDelivered;
  }

  /** Dequeues the changes for one call. The batch has at least one change if any is queued. */
  #takeBatch(): Waiting[] {
    let bytes = 0;
    let count = 0;
    for (const { change } of this.#waiting) {
      const more = change === undefined ? 0 : sizeOf(change);
      if (count > 0 && bytes + more > maxCallBytes) break;
      bytes += more;
      count++;
    }
    this.#waitingBytes -= bytes;
    return this.#waiting.splice(0, count);
  }

  #onResponse(response: ExchangeResponse, sentMs: number): void {
    const last = this.#last;
    this.#last = response;
    const isSameProcess = last?.instance === response.instance;
    if (isSameProcess && last.acquaintance !== response.acquaintance) this.#options.onGap();
    this.#syncedMs = Math.max(this.#syncedMs, sentMs - response.behindMs);
  }

  /**
   * Remembers an undelivered change as a removal. A set's value would be outdated by the time of
   * delivery, and one removal covers both invalidation rounds.
   */
  #recordMissed(change: Change): void {
    if (this.#missedEverything) return;
    const id = idOf(change);
    const known = this.#missed.get(id);
    const onlyCopies = change.onlyCopies && known?.onlyCopies !== false;
    if (known === undefined) this.#missedBytes += sizeOf({ ...change, entry: undefined });
    this.#missed.set(id, { ...change, onlyCopies, entry: undefined });
    if (this.#missedBytes <= maxMissedBytes) return;
    this.#missed.clear();
    this.#missedBytes = 0;
    this.#missedEverything = true;
  }

  #forget(change: Change): void {
    const id = idOf(change);
    // A newer change to the same key may have been recorded meanwhile.
    if (this.#missed.get(id) !== change) return;
    this.#missed.delete(id);
    this.#missedBytes -= sizeOf(change);
  }
}

function idOf({ groupname, key }: Change): string {
  return JSON.stringify([groupname, key]);
}

function sizeOf({ groupname, key = "", entry }: Change): number {
  return 100 + 3 * (groupname.length + key.length) + (entry === undefined ? 0 : entry.value.length);
}
