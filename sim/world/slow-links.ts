// Models links that are distant or narrow, but lose nothing. Each TCP connection delivers its bytes in
// order at the link's rate, so a heartbeat does not wait behind the appends on another connection.

import type { EventQueue } from "./event-queue.ts";

/** Names the connection that carries a packet, and the packet's size. */
export interface Payload {
  readonly connection: "appends" | "messages" | "transfer" | "calls";
  readonly bytes: number;
}

/** TCP and TLS 1.3 need one round trip each. */
const handshakeRoundTrips = 2;
const maxIdleMs = 4000;

export class SlowLinks {
  roundTripMs: (from: string, to: string) => number = () => 1;
  bytesPerMs: (from: string, to: string) => number = () => Number.POSITIVE_INFINITY;
  readonly #queue: EventQueue;
  readonly #busyUntilMs = new Map<string, number>();
  /** The times at which each link's pooled connections became idle, oldest first. */
  readonly #pools = new Map<string, number[]>();

  constructor(queue: EventQueue) {
    this.#queue = queue;
  }

  /** Queues a packet, and returns the time until it has arrived. */
  transmit(from: string, to: string, payload: Payload = { connection: "calls", bytes: 0 }): number {
    const { nowMs } = this.#queue;
    const key = `${from} ${to} ${payload.connection}`;
    const startMs = Math.max(nowMs, this.#busyUntilMs.get(key) ?? 0);
    const endMs = startMs + payload.bytes / this.bytesPerMs(from, to);
    this.#busyUntilMs.set(key, endMs);
    return endMs - nowMs + this.roundTripMs(from, to) / 2;
  }

  handshakeMs(from: string, to: string): number {
    return handshakeRoundTrips * this.roundTripMs(from, to);
  }

  /** Takes a connection from the pool or opens one. Returns the time until it is usable. */
  acquire(from: string, to: string): number {
    const idleSinceMs = this.#pools.get(`${from} ${to}`)?.pop() ?? Number.NEGATIVE_INFINITY;
    return this.#queue.nowMs - idleSinceMs < maxIdleMs ? 0 : this.handshakeMs(from, to);
  }

  /** Empties a machine's pools, because a new process has no connections. */
  closePools(from: string): void {
    for (const key of this.#pools.keys()) if (key.startsWith(`${from} `)) this.#pools.delete(key);
  }

  release(from: string, to: string): void {
    const key = `${from} ${to}`;
    this.#pools.set(key, [...(this.#pools.get(key) ?? []), this.#queue.nowMs]);
  }
}
