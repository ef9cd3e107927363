// Watch through the proxy: gives each client's stream its watches and their ids, and hands them to the session
// of whoever asks. A client that takes too little loses its stream, and goes on where it was when it comes back.

import { Status, type StatusCode } from "../base/status.ts";
import type { GrpcServer } from "../rpc/grpc/server/server.ts";
import type { RawStreamCall, RawStreamHandler } from "../rpc/grpc/types.ts";
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../wire/generated/rpc.ts";
import type { Namespace } from "./namespace.ts";
import { passportKey, passportOf, type Upstream } from "./upstream.ts";
import { noWatchId, type ReceiverStream, WatchReceiver } from "./watch-receiver.ts";
import { WatchSession } from "./watch-session.ts";

export interface WatchProxyDependencies {
  readonly upstream: Upstream;
  readonly namespace: Namespace | undefined;
}

/** What may wait for one client; the cluster is not asked to wait for it. */
const bufferedBytesMax = 16 * 1024 * 1024;

interface SharedSession {
  readonly session: WatchSession;
  readonly streams: Set<ClientStream>;
}

export class WatchProxy {
  readonly #dependencies: WatchProxyDependencies;
  readonly #sessions = new Map<string, SharedSession>();
  /** Coalesced events of sessions that are no more. */
  #endedEvents = 0;

  constructor(dependencies: WatchProxyDependencies) {
    this.#dependencies = dependencies;
  }

  register(server: GrpcServer): void {
    server.addRawStream("/etcdserverpb.Watch/Watch", (call) => new ClientStream(this, call));
  }

  /** How many watches are fed by another client's. */
  get coalesced(): number {
    let count = 0;
    for (const { session } of this.#sessions.values()) {
      const { receivers, broadcasts } = session.counts;
      count += receivers - broadcasts;
    }
    return count;
  }

  get coalescedEvents(): number {
    let count = this.#endedEvents;
    for (const { session } of this.#sessions.values()) count += session.coalescedEvents;
    return count;
  }

  close(): void {
    for (const { session, streams } of this.#sessions.values()) {
      session.close();
      for (const stream of streams) stream.end(Status.UNAVAILABLE, "the proxy is stopping");
    }
    this.#sessions.clear();
  }

  /** For client streams: the session for their call. */
  join(stream: ClientStream): WatchSession {
    const passport = passportOf(stream.call);
    const key = passportKey(passport);
    const known = this.#sessions.get(key);
    if (known !== undefined) {
      known.streams.add(stream);
      return known.session;
    }
    const streams = new Set([stream]);
    const session = new WatchSession({
      ...this.#dependencies,
      passport,
      onFailed: (code, message) => {
        end();
        for (const one of streams) one.end(code, message);
      },
      onIdle: () => end(),
      onProgress: (header) => {
        for (const one of streams) one.tellProgress(header);
      },
    });
    const end = () => {
      this.#sessions.delete(key);
      this.#endedEvents += session.coalescedEvents;
    };
    this.#sessions.set(key, { session, streams });
    return session;
  }

  leave(stream: ClientStream): void {
    for (const { streams } of this.#sessions.values()) streams.delete(stream);
  }
}

class ClientStream implements RawStreamHandler, ReceiverStream {
  readonly call: RawStreamCall;
  readonly #proxy: WatchProxy;
  readonly #receivers = new Map<number, WatchReceiver>();
  #session: WatchSession | undefined;
  #nextId = 0;
  #wantsProgress = false;
  #isHalfClosed = false;
  #isClosed = false;

  constructor(proxy: WatchProxy, call: RawStreamCall) {
    this.#proxy = proxy;
    this.call = call;
  }

  onMessage(message: Buffer, start: number, end: number): void {
    const { requestUnion } = WatchRequest.decode(message.subarray(start, end));
    switch (requestUnion?.$case) {
      case "createRequest":
        this.#create(requestUnion.value);
        break;
      case "cancelRequest":
        this.#cancel(requestUnion.value.watchId);
        break;
      case "progressRequest":
        this.#wantsProgress = this.#receivers.size > 0;
        if (this.#wantsProgress) this.#session?.requestProgress();
        break;
      default:
    }
  }

  onHalfClose(): void {
    this.#isHalfClosed = true;
    if (this.#receivers.size === 0) this.end(Status.OK, "");
  }

  onCancel(): void {
    this.#close();
  }

  onDrain(): void {}

  send(response: Uint8Array): void {
    if (this.#isClosed) return;
    this.call.write(response, 0, response.length);
    if (this.call.bufferedBytes <= bufferedBytesMax) return;
    // In its own turn: whoever sends is in the middle of telling several.
    queueMicrotask(() => this.end(Status.UNAVAILABLE, "the client reads too slowly"));
  }

  forget(receiver: WatchReceiver): void {
    this.#receivers.delete(receiver.id);
    // After its last response.
    if (this.#isHalfClosed) queueMicrotask(() => this.onHalfClose());
  }

  tellProgress(header: ResponseHeader | undefined): void {
    if (!this.#wantsProgress) return;
    this.#wantsProgress = false;
    this.#tell({ header, watchId: noWatchId });
  }

  end(code: StatusCode, message: string): void {
    if (this.#isClosed) return;
    this.#close();
    this.call.end(code, message);
  }

  #create(request: WatchCreateRequest): void {
    const { watchId, key, rangeEnd } = request;
    if (watchId !== 0 && this.#receivers.has(watchId)) {
      const cancelReason = "mvcc: duplicate watch ID provided on the WatchStream";
      this.#tell({ watchId: noWatchId, created: true, canceled: true, cancelReason });
      return;
    }
    while (this.#receivers.has(this.#nextId)) this.#nextId += 1;
    const receiver = new WatchReceiver(this, watchId || this.#nextId++, request);
    this.#receivers.set(receiver.id, receiver);
    // A session ends when nobody watches any more: it is asked for each time.
    this.#session = this.#proxy.join(this);
    this.#session.add(receiver, { key, rangeEnd, prevKv: request.prevKv });
  }

  #cancel(id: number): void {
    const receiver = this.#receivers.get(id);
    if (receiver === undefined) return;
    this.#receivers.delete(id);
    this.#session?.remove(receiver);
    this.#tell({ header: receiver.header, watchId: id, canceled: true });
  }

  #tell(fields: Partial<WatchResponse>): void {
    this.send(WatchResponse.encode(WatchResponse.fromPartial(fields)).finish());
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const receiver of this.#receivers.values()) this.#session?.remove(receiver);
    this.#receivers.clear();
    this.#proxy.leave(this);
  }
}
