// Holds the writes that wait for the window, in one FIFO queue per connection. Callers get equal shares
// by cost, and the connections of a caller get equal parts of its share. Opening more connections
// under one name therefore gains nothing, and programs on one host are still kept apart.
//
// Invariant: a connection is in its caller's ShareQueue, and a caller in `#shares`, exactly while it has
// waiting writes.

import { BoundedQueue } from "../../../base/collections/bounded-queue.ts";
import type { ClientWrite } from "./client-write.ts";
import type { CostHistory, Excess } from "./cost-history.ts";
import { type Share, ShareQueue } from "./share-queue.ts";
import type { WriteCost } from "./write-cost.ts";

export type Write = ClientWrite<Connection>;

interface Flow extends Share {
  readonly excess: Excess;
  lastUsedMs: number;
}

interface Caller extends Flow {
  readonly shares: ShareQueue<Connection>;
  /** The number and size of its waiting writes. */
  length: number;
  bytes: number;
}

export interface Connection extends Flow {
  readonly writes: BoundedQueue<Write>;
  caller: Caller;
  callerId: string;
}

/** An idle flow is forgotten after one or two such periods, which bounds the number of flows. */
const idleMs = 5000;

export class WriteQueues {
  /** The number and size of the waiting writes. The owner limits both. */
  length = 0;
  bytes = 0;
  readonly #cost: WriteCost;
  readonly #history: CostHistory;
  readonly #shares = new ShareQueue<Caller>();
  readonly #callers = new Map<string, Caller>();
  readonly #connections = new Map<string, Connection>();
  #sweptMs = 0;

  constructor(cost: WriteCost, history: CostHistory) {
    this.#history = history;
    this.#cost = cost;
  }

  /** The write whose turn it is. */
  get first(): Write | undefined {
    return this.#shares.first?.shares.first?.writes.peek();
  }

  /** A connection that serves several users changes its caller only while none of its writes waits. */
  connectionOf(address: string, callerId: string, nowMs: number): Connection {
    let connection = this.#connections.get(address);
    if (connection === undefined) {
      const writes = new BoundedQueue<Write>(Number.MAX_SAFE_INTEGER);
      const caller = this.#callerOf(callerId);
      connection = {
        start: 0,
        finish: 0,
        excess: noExcess(),
        lastUsedMs: 0,
        writes,
        callerId,
        caller,
      };
      this.#connections.set(address, connection);
    } else if (connection.callerId !== callerId && connection.writes.length === 0) {
      Object.assign(connection, { start: 0, callerId, caller: this.#callerOf(callerId) });
    }
    connection.lastUsedMs = connection.caller.lastUsedMs = nowMs;
    return connection;
  }

  push(write: Write): void {
    const { connection } = write;
    const { caller } = connection;
    connection.writes.push(write);
    this.#count(write, 1);
    if (connection.writes.length > 1) return;
    const rankMs = this.#rankOf(connection) as number;
    caller.shares.add(connection, rankMs);
    if (caller.length === 1) this.#shares.add(caller, rankMs);
  }

  /** Removes `first`, and charges its connection and its caller. */
  shift(costMs: number): void {
    const { shares } = this.#shares.first as Caller;
    const connection = shares.first as Connection;
    const ownMs = Math.min(costMs, queuedCostOf(connection));
    this.#count(connection.writes.shift() as Write, -1);
    shares.charge(ownMs, this.#rankOf(connection));
    this.#shares.charge(costMs, shares.first && queuedCostOf(shares.first));
  }

  /** Removes and returns the waiting writes that match. */
  remove(matches: (write: Write) => boolean): Write[] {
    const removed: Write[] = [];
    if (this.length === 0) return removed;
    for (const connection of this.#connections.values()) {
      const { writes } = connection;
      for (let left = writes.length; left > 0; left--) {
        const write = writes.shift() as Write;
        (matches(write) ? removed : writes).push(write);
      }
      this.#estimateFirst(connection);
    }
    if (removed.length === 0) return removed;
    for (const write of removed) this.#count(write, -1);
    for (const { shares } of this.#callers.values())
      shares.retain(({ writes }) => writes.length > 0);
    this.#shares.retain(({ length }) => length > 0);
    return removed;
  }

  forgetIdle(nowMs: number): void {
    if (nowMs - this.#sweptMs < idleMs) return;
    for (const [address, { writes, lastUsedMs }] of this.#connections)
      if (writes.length === 0 && lastUsedMs < this.#sweptMs) this.#connections.delete(address);
    for (const [name, { length, lastUsedMs }] of this.#callers)
      if (length === 0 && lastUsedMs < this.#sweptMs) this.#callers.delete(name);
    this.#sweptMs = nowMs;
  }

  #rankOf(connection: Connection): number | undefined {
    const write = this.#estimateFirst(connection);
    return write && this.#history.rankOf(write);
  }

  /** A write is estimated late, because the writes before it may fill or empty its ranges. */
  #estimateFirst({ writes }: Connection): Write | undefined {
    const write = writes.peek();
    if (write?.estimateMs === 0)
      write.setEstimate(this.#cost.estimate(write.field, write.message, write.start, write.end));
    return write;
  }

  #count({ connection: { caller }, start, end }: Write, sign: 1 | -1): void {
    this.length += sign;
    this.bytes += sign * (end - start);
    caller.length += sign;
    caller.bytes += sign * (end - start);
  }

  #callerOf(name: string): Caller {
    let caller = this.#callers.get(name);
    if (caller === undefined) {
      const shares = new ShareQueue<Connection>();
      caller = {
        start: 0,
        finish: 0,
        excess: noExcess(),
        lastUsedMs: 0,
        shares,
        length: 0,
        bytes: 0,
      };
      this.#callers.set(name, caller);
    }
    return caller;
  }
}

/** Returns the cost with which a waiting flow has taken its place. */
function queuedCostOf({ start, finish }: Share): number {
  return finish - start;
}

function noExcess(): Excess {
  return { nothing: 0, values: undefined, ranges: undefined };
}
