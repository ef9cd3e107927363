// Owns the order of clients' writes before they are proposed. Each connection has one queue. A write
// enters it on arrival, unless it has nothing to wait for, and passes through two sections:
//
//   proposals <- [ accepted ... accepted | unchecked ... unchecked ] <- arrivals
//                  ^ first                 ^ firstUnchecked
//
// The first unchecked write waits for its token, its validation and space, and is then accepted or
// refused. The first accepted write waits for its share (fair-shares.ts). With one position instead of
// two, a flood would delay refusals, and the disk's headroom would not be charged for the backlog.
// Large transactions are validated one at a time, at `firstHeld`. That position passes the writes that lack
// space, because a transaction may turn out to be a read.
//
// Invariants:
//
// 1. A write is accepted only after every earlier write of its connection has been accepted or dropped.
// 2. A write is proposed only from the front of its queue, or while all queues are empty.
// 3. A held write leaves its queue only if its call has ended, so it cannot come back behind later ones.
// 4. A connection competes for a share exactly while its first write is accepted.
//
// A connection's writes are therefore proposed in the order of their arrival, as the member announces to
// its clients. loop/proposal-feed.ts keeps that order on the way to the log.
//
// Every answer and callback may add further writes, so the queue is consistent before each of them.

import { AssertionError, assert } from "../../../base/assert.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { CommandField } from "../apply/command-field.ts";
import type { Proposer } from "../loop/proposals.ts";
import type { CallerPeer } from "./caller.ts";
import { type ClientCall, ClientWrite, type Connection } from "./client-write.ts";
import type { FairShares } from "./fair-shares.ts";

/** The member's checks of the command in message[start, end). */
export interface WriteChecks {
  waitsForSpace(field: CommandField, message: Uint8Array, start: number, end: number): boolean;
  /** Must lead to calls of `reviewSpace`, until no write waits for space. */
  reclaimSpace(): void;
  /** Returns false if it has refused the command, which answers `call`. */
  accepts(
    field: CommandField,
    call: Proposer | undefined,
    message: Uint8Array,
    start: number,
    end: number,
  ): boolean;
}

export interface WriteQueuesDependencies {
  readonly clock: Clock;
  readonly logger: Pick<Logger, "error">;
  readonly checks: WriteChecks;
  readonly shares: FairShares;
  onChecked(): void;
}

export type WriteHolds = Pick<WriteQueues, "hold" | "release">;

export class WriteQueues {
  /** The queued writes with a command, which the owner limits. The others are bounded as calls in flight. */
  readonly queued = { length: 0, bytes: 0 };
  readonly accepted = { length: 0, bytes: 0 };
  /** The writes that wait for space. Each is its connection's first unchecked one, so connections take turns. */
  readonly withoutSpace = new Set<ClientWrite>();
  readonly #held = new Map<ClientCall, ClientWrite>();
  readonly #dependencies: WriteQueuesDependencies;

  constructor(dependencies: WriteQueuesDependencies) {
    this.#dependencies = dependencies;
  }

  get hasUnchecked(): boolean {
    return this.#held.size > 0 || this.queued.length > this.accepted.length;
  }

  /**
   * Keeps the place of a call whose command will follow. Each hold needs a `release`, after the command
   * or instead of it. `onTurn` is called once no earlier write is held, which may be at once.
   */
  hold(call: ClientCall & { readonly peer: CallerPeer }, onTurn?: () => void): void {
    const write = this.writeOf(call, call.peer);
    if (write.holds++ === 0) this.#link(write);
    write.onTurn = onTurn;
    write.connection.firstHeld ??= write;
    this.#held.set(call, write);
    this.#check(write.connection);
  }

  release(call: ClientCall): void {
    const write = this.#held.get(call);
    if (write === undefined || --write.holds > 0) return;
    this.#held.delete(call);
    if (write.state === "new") this.#unlink(write);
    this.#check(write.connection);
  }

  /** Returns the held write of a call, or a new one that is in no queue. */
  writeOf(call: ClientCall, peer: CallerPeer): ClientWrite {
    const { shares, clock } = this.#dependencies;
    return this.#held.get(call) ?? new ClientWrite(shares.connectionOf(peer), call, clock.now());
  }

  /** Queues a write that has got its command. `isAccepted` requires that `hasUnchecked` is false. */
  push(write: ClientWrite, isAccepted: boolean): void {
    if (write.holds === 0) this.#link(write);
    write.state = "unchecked";
    count(write, 1, this.queued, write.connection, write.connection.caller);
    if (isAccepted) this.#accept(write);
    else this.#check(write.connection);
  }

  /** Removes the write whose turn it is among the shares. */
  shift(write: ClientWrite, costMs: number): void {
    assert(write.state === "accepted", "a connection competes without an accepted write");
    assert(!write.previous, "a write has overtaken an earlier one");
    this.#unlink(write);
    this.#dependencies.shares.charge(costMs);
  }

  /** Decides on the writes that wait for space, until `decide` lets one of them wait. */
  reviewSpace(decide: (write: ClientWrite) => "fits" | "waits" | EtcdError): void {
    for (const write of this.withoutSpace) {
      const verdict = decide(write);
      if (verdict === "waits") return;
      if (verdict === "fits") this.#acceptOrRefuse(write);
      else this.#unlink(write).fail(verdict.code, verdict.message);
      this.#check(write.connection);
    }
  }

  /** Removes and returns the cancelled writes, and the accepted ones that match. */
  remove(matches: (write: ClientWrite) => boolean): ClientWrite[] {
    const { shares } = this.#dependencies;
    const removed: ClientWrite[] = [];
    if (this.queued.length + this.#held.size === 0) return removed;
    for (const connection of shares.connections.values())
      for (let write = connection.first; write; write = write.next)
        if (write.cancelled || (write.state === "accepted" && matches(write))) removed.push(write);
    for (const write of removed) this.#unlink(write);
    if (removed.length > 0) shares.retainWaiting();
    for (const connection of new Set(removed.map((write) => write.connection)))
      this.#check(connection);
    return removed;
  }

  /** Moves `firstHeld` and `firstUnchecked` to the next writes that have to wait. */
  #check(connection: Connection): void {
    if (connection.isChecking) return;
    const { checks, onChecked } = this.#dependencies;
    connection.isChecking = true;
    for (let write = this.#nextDue(connection); write; write = this.#nextDue(connection)) {
      const { onTurn, field, message, start, end } = write;
      write.onTurn = undefined;
      try {
        if (onTurn) onTurn();
        else if (checks.waitsForSpace(field, message, start, end)) this.withoutSpace.add(write);
        else this.#acceptOrRefuse(write);
      } catch (error) {
        this.#failCheck(write, error);
      }
    }
    connection.isChecking = false;
    onChecked();
    if (this.withoutSpace.size > 0) checks.reclaimSpace();
  }

  #nextDue(connection: Connection): ClientWrite | undefined {
    while (connection.firstHeld?.holds === 0) connection.firstHeld = connection.firstHeld.next;
    const { firstUnchecked, firstHeld } = connection;
    if (firstUnchecked?.holds === 0 && !this.withoutSpace.has(firstUnchecked))
      return firstUnchecked;
    return firstHeld?.onTurn && firstHeld;
  }

  /** The server fails a call whose handler throws, but this write's handler has returned. */
  #failCheck(write: ClientWrite, error: unknown): void {
    if (error instanceof AssertionError) throw error;
    if (error instanceof StatusError) write.fail(error.code, error.message);
    else {
      this.#dependencies.logger.error("the check of a write has failed", { error });
      write.fail(Status.INTERNAL, "internal error");
    }
    this.#unlink(write);
  }

  #acceptOrRefuse(write: ClientWrite): void {
    const { checks, clock } = this.#dependencies;
    // The request timeout does not include the waits so far, which have their own limits.
    write.arrivedMs = clock.now();
    if (checks.accepts(write.field, write, write.message, write.start, write.end))
      this.#accept(write);
    else this.#unlink(write);
  }

  #accept(write: ClientWrite): void {
    const { connection } = write;
    assert(write === connection.firstUnchecked, "a write was accepted before an earlier one");
    this.withoutSpace.delete(write);
    write.state = "accepted";
    count(write, 1, this.accepted);
    connection.firstUnchecked = write.next;
    if (write === connection.first) this.#dependencies.shares.add(connection);
  }

  #link(write: ClientWrite): void {
    const { connection } = write;
    write.previous = connection.last;
    if (connection.last) connection.last.next = write;
    connection.last = write;
    connection.first ??= write;
    connection.firstUnchecked ??= write;
  }

  #unlink(write: ClientWrite): ClientWrite {
    const { connection, previous, next, state } = write;
    if (state === "left") return write;
    assert(write.holds === 0 || write.cancelled, "a held write has lost its place");
    if (previous) previous.next = next;
    else connection.first = next;
    if (next) next.previous = previous;
    else connection.last = previous;
    if (connection.firstUnchecked === write) connection.firstUnchecked = next;
    if (connection.firstHeld === write) connection.firstHeld = next;
    if (state !== "new") count(write, -1, this.queued, connection, connection.caller);
    if (state === "accepted") count(write, -1, this.accepted);
    this.#held.delete(write.call);
    this.withoutSpace.delete(write);
    write.previous = write.next = undefined;
    write.state = "left";
    return write;
  }
}

function count(
  { start, end }: ClientWrite,
  sign: 1 | -1,
  ...totals: { length: number; bytes: number }[]
): void {
  for (const total of totals) {
    total.length += sign;
    total.bytes += sign * (end - start);
  }
}
