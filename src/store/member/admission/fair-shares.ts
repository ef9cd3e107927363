// Chooses the connection whose first write is proposed next. Callers get equal shares by cost, and the
// connections of a caller get equal parts of its share. Opening more connections under one name
// therefore gains nothing, and programs on one host are still kept apart.

import type { CallerPeer } from "./caller.ts";
import { CallerFlow, type ClientWrite, Connection } from "./client-write.ts";
import type { CostHistory } from "./cost-history.ts";
import { type Share, ShareQueue } from "./share-queue.ts";
import type { WriteCost } from "./write-cost.ts";

/** An idle flow is forgotten after one or two such periods, which bounds the number of flows. */
const idleMs = 5000;

export class FairShares {
  readonly connections = new Map<string | CallerPeer, Connection>();
  readonly #callers = new Map<string, CallerFlow>();
  readonly #shares = new ShareQueue<CallerFlow>();
  readonly #cost: WriteCost;
  readonly #history: CostHistory;
  #sweptMs = 0;

  constructor(cost: WriteCost, history: CostHistory) {
    this.#history = history;
    this.#cost = cost;
  }

  /** The write whose turn it is. */
  get first(): ClientWrite | undefined {
    return this.#shares.first?.shares.first?.first;
  }

  /** The clients of a Unix socket or an embedded store have no port, so only their objects differ. */
  connectionOf(peer: CallerPeer): Connection {
    const key = /:0?$/.test(peer.address) ? peer : peer.address;
    if (!this.connections.has(key)) this.connections.set(key, new Connection(this.#callerOf("")));
    return this.connections.get(key) as Connection;
  }

  /** A connection that serves several users changes its caller only while no write counts against that. */
  setCaller({ connection, arrivedMs }: ClientWrite, callerId: string): void {
    const caller = connection.length === 0 ? this.#callerOf(callerId) : connection.caller;
    if (caller !== connection.caller) Object.assign(connection, { start: 0, caller });
    connection.lastUsedMs = caller.lastUsedMs = arrivedMs;
  }

  /** Adds a connection whose first write has just been accepted. */
  add(connection: Connection): void {
    const { caller } = connection;
    const rankMs = this.#rankOf(connection) as number;
    if (!caller.shares.first) this.#shares.add(caller, rankMs);
    caller.shares.add(connection, rankMs);
  }

  /** Charges the connection and the caller of `first`, after that write has left its queue. */
  charge(costMs: number): void {
    const { shares } = this.#shares.first as CallerFlow;
    const connection = shares.first as Connection;
    shares.charge(Math.min(costMs, queuedCostOf(connection)), this.#rankOf(connection));
    this.#shares.charge(costMs, shares.first && queuedCostOf(shares.first));
  }

  /** Drops the flows whose accepted writes have all been removed. */
  retainWaiting(): void {
    for (const { shares } of this.#callers.values())
      shares.retain((connection) => this.#rankOf(connection) !== undefined);
    this.#shares.retain(({ shares }) => shares.first !== undefined);
  }

  forgetIdle(nowMs: number): void {
    if (nowMs - this.#sweptMs < idleMs) return;
    for (const [key, { first, lastUsedMs }] of this.connections)
      if (!first && lastUsedMs < this.#sweptMs) this.connections.delete(key);
    for (const [name, { length, lastUsedMs }] of this.#callers)
      if (length === 0 && lastUsedMs < this.#sweptMs) this.#callers.delete(name);
    this.#sweptMs = nowMs;
  }

  /** A write is estimated late, because the writes before it may fill or empty its ranges. */
  #rankOf({ first: write }: Connection): number | undefined {
    if (write?.state !== "accepted") return undefined;
    if (write.estimateMs === 0)
      write.setEstimate(this.#cost.estimate(write.field, write.message, write.start, write.end));
    return this.#history.rankOf(write);
  }

  #callerOf(name: string): CallerFlow {
    if (!this.#callers.has(name)) this.#callers.set(name, new CallerFlow());
    return this.#callers.get(name) as CallerFlow;
  }
}

/** Returns the cost with which a waiting flow has taken its place. */
function queuedCostOf({ start, finish }: Share): number {
  return finish - start;
}
