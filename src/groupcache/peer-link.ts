// The way to one other peer: its channel, and the changes that it has yet to be told of. They go in order, one call at a
// time with all that has gathered. What a failed call carried is kept for the next one, as plain removals; when that gets
// too much the peer is told to remove everything. A call without changes keeps the two in touch.

import type { Network } from "../io/net/network.ts";
import type { Clock } from "../io/time/clock.ts";
import { Channel, type ChannelOptions } from "../rpc/grpc/client/channel.ts";
import { createClient } from "../rpc/grpc/client/client.ts";
import type { Client } from "../rpc/grpc/types.ts";
import {
  type Change,
  type ExchangeResponse,
  type FetchResponse,
  GroupCachePeerDefinition,
  type TakeOverResponse,
} from "../wire/generated/groupcache.ts";
import type { LocalGroup, Owner } from "./local-group.ts";

export interface PeerLinkOptions {
  readonly address: string;
  /** Where this process serves. */
  readonly ownAddress: string;
  readonly timeoutMs: number;
  readonly channel: ChannelOptions;
  /** The peer had forgotten this process, and did not tell it of changes meanwhile. */
  readonly onGap: () => void;
}

interface Waiting {
  /** Undefined: it is part of "everything", or only waits for those before it. */
  readonly change: Change | undefined;
  readonly settle: (isTold: boolean) => void;
}

/** What one call takes of the waiting changes, how many may wait, and how many removals are remembered; in bytes. */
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
  /** By group and key. */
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

  /** Why the last call did not reach the peer; undefined when it did. */
  get failure(): unknown {
    return this.#failure;
  }

  /** Everything that the peer had changed by then is known here. */
  get syncedMs(): number {
    return this.#syncedMs;
  }

  /** For how long changes have been waiting for the peer. */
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
    // Until it has heard of the changes that it missed, it would answer with what was removed here.
    const hasMissed =
      this.#missed.size > 0 || this.#missedEverything || this.#failure !== undefined;
    if (hasMissed && !(await this.#catchUp())) throw this.#failure;
    return this.#client.fetch({ groupname, key, epoch }, { timeoutMs });
  }

  /** Entries of the peer that belong to this process now. */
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

  /** Resolves when the peer has acted on the change. False: it can not be reached now, and will be told later. */
  tell(change: Change): Promise<boolean> {
    this.#behindSinceMs ??= this.#clock.now();
    if (this.#failure !== undefined) {
      this.#miss(change);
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

  /** Tells what there is to tell, be it nothing. False when the peer can not be reached. */
  sync(): Promise<boolean> {
    this.#sending ??= this.#sendAll();
    return this.#sending;
  }

  /** The peer has said that it is there: it can be reached again, or will be in a moment. */
  expect(): void {
    if (this.#failure === undefined) return;
    this.#failure = undefined;
    this.#isExpected = true;
    void this.sync();
  }

  /** Says good-bye; the peer takes what it can use before it answers. */
  async leave(timeoutMs: number): Promise<void> {
    // What was said before must not come after it: the peer would take this process for a new one.
    await this.#sending;
    this.#isLeaving = true;
    await this.#send(timeoutMs);
  }

  async close(): Promise<void> {
    this.#failure ??= new Error("closed");
    await this.#channel.close();
  }

  /** Unlike `sync`, it does not wait for changes that come later: they may never end. */
  #catchUp(): Promise<boolean> {
    return new Promise((settle) => {
      this.#waiting.push({ change: undefined, settle });
      void this.sync();
    });
  }

  async #sendAll(): Promise<boolean> {
    let isTold: boolean;
    do {
      isTold = await this.#send(this.#options.timeoutMs);
    } while (isTold && this.#hasMore);
    // In the same turn as the last look: what is told from now on begins a new round.
    this.#sending = undefined;
    return isTold;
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
      // Nobody waits for a peer that can not be reached.
      batch.push(...this.#waiting);
      this.#waiting = [];
      this.#waitingBytes = 0;
      for (const { change } of batch) if (change !== undefined) this.#miss(change);
    }
    this.#isExpected = false;
    const isTold = this.#failure === undefined;
    for (const { settle } of batch) settle(isTold);
    return isTold;
  }

  /** The first of the waiting changes, one at least. */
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

  /** Keeps it for later. A value that was set is old by then, and a removal does for both rounds. */
  #miss(change: Change): void {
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
    // Another one for the same key may have come meanwhile.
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
