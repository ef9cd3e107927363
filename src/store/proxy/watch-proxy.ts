// The proxy's Watch service. Client streams with the same credentials share one upstream session.

import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { Status } from "../../base/status.ts";
import type { RawStreamCall } from "../../rpc/grpc/server-types.ts";
import type { Namespace } from "./namespace.ts";
import { forwardedMetadataKey, forwardedMetadataOf, type Upstream } from "./upstream.ts";
import { ClientStream } from "./watch-client-stream.ts";
import { WatchSession } from "./watch-session.ts";

export interface WatchProxyOptions {
  /**
   * Largest response to a watch that does not allow fragments, which the proxy has to hold in
   * memory. The default is 256 MiB.
   */
  readonly maxJoinedBytes?: number | undefined;
}

export interface WatchProxyDependencies {
  readonly upstream: Upstream;
  readonly namespace: Namespace | undefined;
}

interface SharedSession {
  readonly session: WatchSession;
  readonly streams: Set<ClientStream>;
}

export class WatchProxy {
  readonly maxJoinedBytes: number;
  readonly joinBudget: ByteBudget;
  readonly #dependencies: WatchProxyDependencies;
  readonly #sessions = new Map<string, SharedSession>();
  readonly #streams = new Set<ClientStream>();
  /** Events coalesced by sessions that have since closed. */
  #endedEvents = 0;

  constructor(options: WatchProxyOptions, dependencies: WatchProxyDependencies) {
    this.maxJoinedBytes = options.maxJoinedBytes ?? 256 * 1024 * 1024;
    this.joinBudget = new ByteBudget(2 * this.maxJoinedBytes);
    this.#dependencies = dependencies;
  }

  open(call: RawStreamCall): ClientStream {
    const stream = new ClientStream(this, call);
    this.#streams.add(stream);
    return stream;
  }

  /** Number of client watches that share an upstream watch with another. */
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
    for (const { session } of this.#sessions.values()) session.close();
    for (const stream of this.#streams) stream.end(Status.UNAVAILABLE, "the proxy is stopping");
    this.#sessions.clear();
  }

  /** Returns the shared session for a stream's credentials, creating it if necessary. */
  join(stream: ClientStream): WatchSession {
    const forwarded = forwardedMetadataOf(stream.call);
    const key = forwardedMetadataKey(forwarded);
    const known = this.#sessions.get(key);
    if (known !== undefined) {
      known.streams.add(stream);
      return known.session;
    }
    const streams = new Set([stream]);
    const session = new WatchSession({
      ...this.#dependencies,
      forwarded,
      isDedicated: false,
      onFailed: (code, message) => {
        end();
        for (const one of streams) one.end(code, message);
      },
      onIdle: () => end(),
      onProgress: (header) => {
        for (const one of streams) one.sendProgress(header);
      },
    });
    const end = () => {
      this.#sessions.delete(key);
      this.#endedEvents += session.coalescedEvents;
    };
    this.#sessions.set(key, { session, streams });
    return session;
  }

  /** Opens a session for one large response. The caller closes it. */
  openDedicated(stream: ClientStream): WatchSession {
    return new WatchSession({
      ...this.#dependencies,
      forwarded: forwardedMetadataOf(stream.call),
      isDedicated: true,
      onFailed: (code, message) => stream.end(code, message),
      onIdle: () => {},
      onProgress: () => {},
    });
  }

  /**
   * Aborts stalled streams when the join budget is used up. Refused clients retry, so no timer is
   * needed to check again.
   */
  abortStalledStreams(): void {
    const nowMs = this.#dependencies.upstream.clock.now();
    for (const stream of this.#streams) stream.abortIfStalled(nowMs);
  }

  leave(stream: ClientStream): void {
    this.#streams.delete(stream);
    for (const { streams } of this.#sessions.values()) streams.delete(stream);
  }
}
