// One upstream Watch stream, shared by all clients with the same credentials.
//
// Client watches of the same range are coalesced into one upstream watch, called a broadcast. A
// watch joins a broadcast only if the broadcast has not passed the watch's next revision, because
// it would otherwise miss events. Until then it has a broadcast of its own. If the stream breaks,
// it is reopened and every broadcast resumes at its next revision.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import type { Timer } from "../../io/time/clock.ts";
import type { ClientCallHandle } from "../../rpc/grpc/client-types.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../../wire/generated/rpc.ts";
import type { Namespace } from "./namespace.ts";
import type { ForwardedMetadata, Upstream } from "./upstream.ts";
import { noWatchId, type WatchRange, type WatchReceiver } from "./watch-receiver.ts";

export interface WatchSessionDependencies {
  readonly upstream: Upstream;
  readonly forwarded: ForwardedMetadata;
  readonly namespace: Namespace | undefined;
  /** Whether the session serves a single watch and forwards fragments as they arrive. */
  readonly isDedicated: boolean;
  /** Called after a permanent failure, to end the streams of all clients of this session. */
  readonly onFailed: (code: StatusCode, message: string) => void;
  /** Called when the last watch has left the session. */
  readonly onIdle: () => void;
  readonly onProgress: (header: ResponseHeader | undefined) => void;
}

/** One upstream watch and the client watches that it feeds. */
interface Broadcast {
  readonly range: WatchRange;
  readonly group: Set<Broadcast>;
  readonly receivers: Set<WatchReceiver>;
  /**
   * The first revision that has not been received, or 0 to start after the cluster's current
   * revision.
   */
  next: number;
  /** The upstream watch id, while the watch exists in the cluster. */
  id: number | undefined;
  /** The fragments received so far of an unfinished response. */
  unfinished?: { readonly fragments: WatchEvent[][]; bytes: number } | undefined;
}

const path = "/etcdserverpb.Watch/Watch";
const reconnect = { initialMs: 50, maxMs: 2_000 } as const;
/**
 * A broadcast with more receivers than this is not merged, because moving them would cost more than
 * keeping the watch.
 */
const maxMoved = 64;
/**
 * A shared session joins fragments up to this size. Its watches get a larger response through dedicated sessions, which
 * read it from history again and therefore lose it to a compaction that follows at once.
 */
const maxSharedResponseBytes = 16 * 1024 * 1024;

export class WatchSession {
  readonly #dependencies: WatchSessionDependencies;
  readonly #groups = new Map<string, Set<Broadcast>>();
  readonly #byReceiver = new Map<WatchReceiver, Broadcast>();
  readonly #live = new Map<number, Broadcast>();
  /** Broadcasts whose create request has not been answered. Responses arrive in this order. */
  #pending: Broadcast[] = [];
  #stream: ClientCallHandle | undefined;
  #reconnectTimer: Timer | undefined;
  #failures = 0;
  #isClosed = false;
  /** Number of event deliveries beyond the first for each event received. */
  coalescedEvents = 0;

  constructor(dependencies: WatchSessionDependencies) {
    this.#dependencies = dependencies;
  }

  /** The number of client watches and of the upstream watches that feed them. */
  get counts(): { readonly receivers: number; readonly broadcasts: number } {
    let broadcasts = 0;
    for (const group of this.#groups.values()) broadcasts += group.size;
    return { receivers: this.#byReceiver.size, broadcasts };
  }

  /**
   * Returns whether the cluster has created the watch that feeds `receiver`, so that a progress
   * response covers it.
   */
  feeds(receiver: WatchReceiver): boolean {
    const broadcast = this.#byReceiver.get(receiver);
    return broadcast !== undefined && isLive(broadcast);
  }

  add(receiver: WatchReceiver): void {
    const { range } = receiver;
    const key = groupKey(range);
    const group = this.#groups.get(key) ?? new Set<Broadcast>();
    this.#groups.set(key, group);
    for (const broadcast of group) {
      if (!isLive(broadcast) || receiver.next === 0 || broadcast.next > receiver.next) continue;
      this.#attach(receiver, broadcast);
      receiver.created(anyHeader(broadcast));
      return;
    }
    const next = receiver.next;
    const broadcast = { range, group, receivers: new Set<WatchReceiver>(), next, id: undefined };
    group.add(broadcast);
    this.#attach(receiver, broadcast);
    if (this.#stream === undefined && this.#reconnectTimer === undefined) this.#open();
    else this.#create(broadcast);
  }

  remove(receiver: WatchReceiver): void {
    const broadcast = this.#byReceiver.get(receiver);
    this.#byReceiver.delete(receiver);
    if (broadcast?.receivers.delete(receiver) && broadcast.receivers.size === 0) {
      this.#drop(broadcast);
    }
    this.#checkIdle();
  }

  /** Requests progress from the cluster. The response goes to `onProgress`. */
  requestProgress(): void {
    this.#write({ requestUnion: { $case: "progressRequest", value: {} } });
  }

  pause(): void {
    this.#stream?.pause();
  }

  resume(): void {
    this.#stream?.resume();
  }

  close(): void {
    this.#isClosed = true;
    this.#reconnectTimer?.cancel();
    this.#stream?.cancel();
    this.#stream = undefined;
  }

  #attach(receiver: WatchReceiver, broadcast: Broadcast): void {
    broadcast.receivers.add(receiver);
    this.#byReceiver.set(receiver, broadcast);
  }

  #open(): void {
    const { upstream, forwarded } = this.#dependencies;
    const stream = upstream.stream(
      path,
      {
        onHeaders() {},
        onMessage: (message, start, end) => {
          if (this.#stream !== stream) return;
          this.#failures = 0;
          this.#onResponse(WatchResponse.decode(message.subarray(start, end)), end - start);
        },
        onDrain() {},
        onEnd: (code, message) => {
          if (this.#stream === stream) this.#onStreamEnd(code, message);
        },
      },
      forwarded,
    );
    this.#stream = stream;
    for (const group of this.#groups.values()) {
      for (const broadcast of group) this.#create(broadcast);
    }
  }

  #onStreamEnd(code: StatusCode, message: string): void {
    this.#stream = undefined;
    this.#pending = [];
    this.#live.clear();
    for (const group of this.#groups.values()) {
      for (const broadcast of group) broadcast.id = broadcast.unfinished = undefined;
    }
    for (const receiver of this.#byReceiver.keys()) receiver.interrupted();
    if (this.#isClosed) return;
    if (!isTransient(code, message)) {
      this.#dependencies.onFailed(code, message);
      return;
    }
    this.#failures += 1;
    const delayMs = backoffDelayMs(reconnect, this.#failures - 1);
    this.#reconnectTimer = this.#dependencies.upstream.clock.setTimer(delayMs, () => {
      this.#reconnectTimer = undefined;
      if (!this.#isClosed) this.#open();
    });
  }

  #create(broadcast: Broadcast): void {
    if (this.#stream === undefined) return;
    const { namespace } = this.#dependencies;
    // As in etcd's client, a watch in a namespace may have an empty key.
    const range = namespace?.keys(broadcast.range) ?? broadcast.range;
    this.#pending.push(broadcast);
    const value: Partial<WatchCreateRequest> = {
      ...range,
      startRevision: broadcast.next,
      progressNotify: true,
      fragment: true,
      prevKv: broadcast.range.prevKv,
    };
    this.#write({ requestUnion: { $case: "createRequest", value } });
  }

  #write(request: Parameters<typeof WatchRequest.fromPartial>[0]): void {
    const bytes = WatchRequest.encode(WatchRequest.fromPartial(request)).finish();
    this.#stream?.write(bytes, 0, bytes.length);
  }

  #onResponse(response: WatchResponse, bytes: number): void {
    if (response.created) {
      this.#onCreated(response);
      return;
    }
    if (response.watchId === noWatchId) {
      this.#dependencies.onProgress(response.header);
      return;
    }
    const broadcast = this.#live.get(response.watchId);
    if (broadcast === undefined) return;
    if (response.canceled) this.#onCanceled(broadcast, response);
    else if (this.#dependencies.isDedicated) this.#onEvents(broadcast, response);
    else if (response.fragment || broadcast.unfinished)
      this.#onFragment(broadcast, response, bytes);
    else this.#onEvents(broadcast, response);
  }

  #onFragment(broadcast: Broadcast, response: WatchResponse, bytes: number): void {
    broadcast.unfinished ??= { fragments: [], bytes: 0 };
    const { unfinished } = broadcast;
    unfinished.fragments.push(response.events);
    unfinished.bytes += bytes;
    if (!response.fragment) {
      broadcast.unfinished = undefined;
      this.#onEvents(broadcast, { ...response, events: unfinished.fragments.flat() });
    } else if (unfinished.bytes > maxSharedResponseBytes) {
      // The broadcast ends with its last receiver, and its remaining fragments are ignored.
      const revision = unfinished.fragments[0]?.[0]?.kv?.modRevision ?? 0;
      for (const receiver of broadcast.receivers) receiver.park(revision, true);
    }
  }

  #onCreated(response: WatchResponse): void {
    const broadcast = this.#pending.shift();
    if (broadcast === undefined) return;
    if (response.canceled) {
      this.#onCanceled(broadcast, response);
      return;
    }
    if (!broadcast.group.has(broadcast)) {
      this.#cancel(response.watchId);
      return;
    }
    broadcast.id = response.watchId;
    this.#live.set(response.watchId, broadcast);
    if (broadcast.next === 0) broadcast.next = (response.header?.revision ?? 0) + 1;
    for (const receiver of broadcast.receivers) receiver.created(response.header);
    this.#merge(broadcast);
  }

  #onCanceled(broadcast: Broadcast, response: WatchResponse): void {
    if (broadcast.id !== undefined) this.#live.delete(broadcast.id);
    // etcd keeps a watch that it cancelled itself registered until the client cancels it too.
    if (broadcast.id !== undefined) this.#cancel(broadcast.id);
    broadcast.id = undefined;
    this.#leaveGroup(broadcast);
    for (const receiver of broadcast.receivers) {
      this.#byReceiver.delete(receiver);
      receiver.canceled(response);
    }
    this.#checkIdle();
  }

  #onEvents(broadcast: Broadcast, { header, events, fragment }: WatchResponse): void {
    const { namespace } = this.#dependencies;
    if (events.length === 0) {
      broadcast.next = Math.max(broadcast.next, (header?.revision ?? 0) + 1);
      for (const receiver of broadcast.receivers) receiver.progress(header);
    } else {
      const shown = namespace ? events.map((event) => stripEvent(namespace, event)) : events;
      // The header's revision may be ahead of the events received, so take the position from the
      // last event.
      const last = events.at(-1)?.kv?.modRevision ?? 0;
      if (!fragment) broadcast.next = Math.max(broadcast.next, last + 1);
      this.coalescedEvents += events.length * (broadcast.receivers.size - 1);
      for (const receiver of broadcast.receivers) {
        if (receiver.stream.canAccept(receiver)) receiver.events(header, shown, fragment);
        else receiver.park(events[0]?.kv?.modRevision ?? 0, false);
      }
    }
    if (broadcast.group.size > 1 && isLive(broadcast)) this.#merge(broadcast);
  }

  /**
   * Moves this broadcast's receivers to another broadcast of the same range, if one will deliver
   * every event that they still need.
   */
  #merge(broadcast: Broadcast): void {
    if (broadcast.receivers.size > maxMoved) return;
    for (const other of broadcast.group) {
      if (other === broadcast || !isLive(other) || other.next > broadcast.next) continue;
      for (const receiver of broadcast.receivers) this.#attach(receiver, other);
      broadcast.receivers.clear();
      this.#drop(broadcast);
      return;
    }
  }

  #drop(broadcast: Broadcast): void {
    this.#leaveGroup(broadcast);
    if (broadcast.id === undefined) return;
    this.#live.delete(broadcast.id);
    this.#cancel(broadcast.id);
    broadcast.id = undefined;
  }

  #leaveGroup(broadcast: Broadcast): void {
    broadcast.group.delete(broadcast);
    if (broadcast.group.size === 0) this.#groups.delete(groupKey(broadcast.range));
  }

  #cancel(watchId: number): void {
    this.#write({ requestUnion: { $case: "cancelRequest", value: { watchId } } });
  }

  #checkIdle(): void {
    if (this.#byReceiver.size > 0 || this.#isClosed) return;
    this.close();
    this.#dependencies.onIdle();
  }
}

function isLive(broadcast: Broadcast): boolean {
  return broadcast.id !== undefined;
}

function anyHeader({ receivers }: Broadcast): ResponseHeader | undefined {
  for (const { header } of receivers) if (header !== undefined) return header;
  return undefined;
}

function groupKey({ key, rangeEnd, prevKv }: WatchRange): string {
  return `${Buffer.from(key).toString("base64")} ${Buffer.from(rangeEnd).toString("base64")} ${prevKv}`;
}

/** Returns whether the stream should be reopened after it ended with this status. */
function isTransient(code: StatusCode, message: string): boolean {
  if (message === EtcdErrors.noLeader.message) return false;
  return code === Status.UNAVAILABLE || code === Status.CANCELLED || code === Status.OK;
}

type WatchEvent = WatchResponse["events"][number];

function stripEvent(namespace: Namespace, event: WatchEvent): WatchEvent {
  const { kv, prevKv } = event;
  return {
    ...event,
    kv: kv && namespace.stripKv(kv),
    prevKv: prevKv && namespace.stripKv(prevKv),
  };
}
