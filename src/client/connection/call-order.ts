// Keeps the order of one client's calls, even if the application does not await them. Every call takes
// a turn when it is made, and asks `isReady` before each attempt.
//
// Two rules decide when a turn is ready:
//
// 1. On each key, a call waits until the earlier writes have finished, and a write also waits for the
//    earlier reads. The calls on one key or range form a lane. This rule needs nothing from the server.
// 2. Plain writes are sent in the order of their calls, whatever their keys. They form the line. Portal
//    executes the writes of a connection in the order of their arrival, and announces that. The line is
//    not kept for a server that does not, because waiting would gain nothing.
//
// Rule 1 alone limits a key to one write per round trip, which is the rule for etcd. A write need not wait
// for a numbered one in flight, because their sequence keeps the order (write-sequence.ts). Members of
// 0.5.0 have a narrower exception (compat/flights.ts).
//
// A write that waits for a silent member or for application code would stop the line for all keys. It is
// stalled instead: the line no longer waits for it, or for the calls behind it in its lanes.
// `Stalls` also lets the reads pass that such code may have called.
//
// Invariant: a write is never sent, or sent again, after a later write of its key may have taken effect.
// `overlapBurst` makes the only exception.

import { TransientMap } from "../../base/collections/transient.ts";
import { Status } from "../../base/status.ts";
import { PortalError } from "../errors.ts";
import { type Flight, Flights } from "./compat/flights.ts";
import { type Keys, Lane, Lanes } from "./lanes.ts";
import { overlapBurst } from "./overlap-burst.ts";
import { Stalls } from "./stalls.ts";
import { type Access, type Stall, Turn } from "./turn.ts";

/** The limit of unfinished calls. Further ones fail. */
export const maxCalls = 200_000;
/**
 * A lane with more unfinished writes is busy until they have all finished. Its writes do not wait for
 * reads, because every change between the two costs a round trip, and the backlog would only grow.
 */
const maxQuietWrites = 8;

/**
 * The causes that can hold up a write. New reads of its keys pass it meanwhile, because the
 * function or the schema may be waiting for them. A silent member may never answer.
 */
const causes = ["function", "schema", "member"] as const;
type Delay = (typeof causes)[number];

const noKeys: readonly Keys[] = [];

export class CallOrder {
  /** The number of calls so far. */
  position = 0;
  readonly #keepsOrder: () => boolean | undefined;
  readonly #lanes = new Lanes<Turn>();
  /** The unfinished plain writes by position, and the position of the first that is unsent. */
  readonly #line = new TransientMap<number, Turn>();
  #head = 1;
  #keepsLine = true;
  /**
   * The only unfinished call, which is in no lane. A program that awaits each call needs no lanes, so a
   * turn joins them only when a second call is made.
   */
  #lone: Turn | undefined;
  readonly #stalls = new Stalls((turn) => this.#wake(turn));
  /** Exists once a write has been sent to a member of 0.5.0. */
  #flights: Flights | undefined;
  /** The number of running functions, and the position at which the latest one started. */
  readonly #functions = { running: 0, startedAt: 0 };
  /** The result of `collectWrites`, while it runs. */
  #collected: Turn[] | undefined;
  #calls = 0;

  /** `keepsOrder` reports the server's announcement, or undefined while there is no connection. */
  constructor(keepsOrder: () => boolean | undefined) {
    this.#keepsOrder = keepsOrder;
  }

  /** Takes a place behind the conflicting calls. The caller must `finish` the turn. */
  enter(access: Access): Turn {
    this.#indexLone();
    const turn = new Turn(access, this.#admit());
    if (this.#calls === 0) this.#lone = turn;
    else this.#joinLanes(turn);
    this.#count(turn, 1);
    if (!turn.isRead) this.#collected?.push(turn);
    if (access.kind === "write") this.#line.set(turn.position, turn);
    this.#advance();
    return turn;
  }

  /**
   * Adds another call to an update's turn, and returns false if a call in between prevents that. Reads
   * of a busy key do so only once the turn is ready, since they would otherwise never get theirs.
   */
  share(turn: Turn): boolean {
    this.#indexLone();
    const passesReads = () => turn.written.every(isBusy) && !this.isReady(turn);
    if (turn.hasLaterWrite || (turn.later.size > 0 && !passesReads())) return false;
    this.#admit();
    this.#count(turn, 1);
    this.#collected?.push(turn);
    return true;
  }

  /** Calls `run`, which must not throw. Returns its result and the turns of the writes that it has called. */
  collectWrites<Result>(run: () => Result): [Result, Turn[]] {
    const [outer, writes] = [this.#collected, []];
    this.#collected = writes;
    const result = run();
    this.#collected = outer;
    return [result, writes];
  }

  /** Reports whether the call may send a request now. */
  isReady(turn: Turn): boolean {
    if (turn === this.#lone) return true;
    const { earlier } = turn;
    const followsLine = turn.access.kind === "write" && this.#keepsLine;
    if (followsLine && turn.position > this.#head) return false;
    while (earlier.length > 0 && !turn.waitsFor(earlier.at(-1) as Turn)) earlier.pop();
    for (let at = earlier.length - 1; at >= 0; at--) {
      const other = earlier[at] as Turn;
      if (!mayPass(turn, other) && !this.#flights?.mayRide(turn, other)) return false;
    }
    return !this.#flights?.holds(turn);
  }

  /** Resolves when the turn is ready or finished. Only one caller may wait at a time. */
  whenReady(turn: Turn): Promise<void> {
    return new Promise((resolve) => {
      turn.onReady = resolve;
      this.#wake(turn);
    });
  }

  /** Reports that the call is sending its request in this very microtask. */
  markSent(turn: Turn): void {
    if (turn.access.kind !== "write") return;
    turn.state = "sent";
    this.#advance();
  }

  /** Reports that the write in flight has got a number, so that later ones may follow it at once. */
  markNumbered(turn: Turn): void {
    turn.isNumbered = true;
    for (const other of turn.later) this.#wake(other);
  }

  /** Reports that the write in flight is on a connection without a number. */
  markUnnumbered(turn: Turn, sequence: { openFlight(): Flight }): void {
    if (turn.state !== "sent" || !this.#keepsOrder()) return;
    this.#flights ??= new Flights();
    this.#flights.board(turn, sequence.openFlight());
    for (const other of turn.later) this.#wake(other);
  }

  /** Returns a write to its place, because its attempt was refused or will be repeated. */
  markUnsent(turn: Turn): void {
    if (turn.state !== "sent") return;
    this.#head = Math.min(this.#head, turn.position);
    turn.state = "waiting";
    if (this.#flights) for (const other of this.#flights.land(turn)) this.#wake(other);
    this.#advance();
  }

  /** Reports that a write may have taken effect, which rules out another try of those that it has passed. */
  markEffect(turn: Turn): void {
    if (turn.unclearedWrites === 0) return;
    const turns = [turn];
    for (const one of turns)
      for (const other of one.earlier) {
        if (other.isRead || other.isOvertaken || !one.waitsFor(other)) continue;
        other.isOvertaken = true;
        turns.push(other);
      }
  }

  /** Reports that an unnumbered write has succeeded with `leftMs` of its time limit to spare. */
  reportPace(turn: Turn, roundTripMs: number, leftMs: number): void {
    // If the server keeps the order, the whole backlog leaves in the next flight.
    if (this.#keepsOrder()) return;
    for (const other of overlapBurst(turn, roundTripMs, leftMs)) this.#wake(other);
  }

  /** Ends one of the turn's calls. Once all have ended, later calls proceed and this does nothing. */
  finish(turn: Turn): void {
    if (turn.calls === 0 || this.#count(turn, -1) > 0) return;
    if (turn.access.kind === "write") this.#line.delete(turn.position);
    turn.state = "finished";
    if (this.#flights) for (const other of this.#flights.land(turn)) this.#wake(other);
    this.#wake(turn);
    if (turn === this.#lone) {
      this.#lone = undefined;
      turn.state = "cleared";
      return;
    }
    this.#stalls.forget(turn);
    const cleared = mayClear(turn) ? [turn] : [];
    for (const one of cleared) {
      one.state = "cleared";
      for (const other of one.earlier) one.unfollow(other);
      one.earlier.length = 0;
      for (const lane of one.written) this.#lanes.leave(lane, one);
      for (const lane of one.read) this.#lanes.leave(lane, one);
      for (const other of one.later) {
        other.unfollow(one);
        if (mayClear(other)) cleared.push(other);
        else this.#wake(other);
      }
    }
    this.#advance();
  }

  /** Reports that a write is held up, until the returned function is called. */
  delay(turn: Turn, cause: Delay): () => void {
    const add = (step: number) => {
      turn.delays[cause] += step;
      if (cause === "function") this.#functions.running += step;
      for (const lane of turn.written) lane.delays[cause] += step;
    };
    if (cause === "function") this.#functions.startedAt = this.position;
    add(1);
    return () => add(-1);
  }

  /** Stalls a turn and those that wait for it, until the returned function is called. */
  stall(turn: Turn, kind: Stall): () => void {
    const end = this.#stalls.add(turn, kind);
    this.#advance();
    return end;
  }

  /** Reports whether a turn waits for a running function, even indirectly. */
  waitsForFunction(turn: Turn): boolean {
    if (turn.earlier.length > 0) this.#stalls.count("function");
    return turn.delays.function > 0 || turn.stalls.function > 0;
  }

  #joinLanes(turn: Turn): void {
    const { reads = noKeys, writes = noKeys } = turn.access;
    const { running, startedAt } = this.#functions;
    const lanes = this.#lanes;
    turn.written = writes.map((keys) => lanes.join(keys));
    // A range can take long to read, so its reader joins no lane, and does not delay later writes.
    const read = reads.map((keys) =>
      keys.rangeEnd?.length ? new Lane<Turn>(keys) : lanes.join(keys),
    );
    turn.read = read.every(isJoined) ? read : read.filter(isJoined);
    const conflicts = this.#conflictsOf(turn, read);
    if (conflicts) this.#stalls.place(turn, conflicts, running > 0 ? startedAt : undefined);
    for (const other of turn.earlier) other.hasLaterWrite ||= writes.length > 0;
    for (const lane of turn.read) lane.reads = (lane.reads ?? new Set<Turn>()).add(turn);
    for (const lane of turn.written) {
      lane.reads = undefined;
      lane.lastWrite = turn;
      if (turn.access.kind === "write") lane.lastPlainWrite = turn;
    }
  }

  #indexLone(): void {
    const turn = this.#lone;
    if (turn === undefined) return;
    this.#lone = undefined;
    this.#count(turn, -1);
    this.#joinLanes(turn);
    this.#count(turn, 1);
    for (const lane of turn.written)
      for (const cause of causes) lane.delays[cause] += turn.delays[cause];
  }

  /** Returns undefined if there are none, as for most calls. */
  #conflictsOf({ access, written }: Turn, read: readonly Lane<Turn>[]): Set<Turn> | undefined {
    const { kind, heldSince, followsChecks } = access;
    let found: Set<Turn> | undefined;
    for (const lane of written)
      for (const { lastWrite, reads } of this.#lanes.overlapping(lane)) {
        found = including(found, lastWrite);
        if (reads) for (const other of reads) found = including(found, other);
      }
    for (const lane of read)
      for (const { delays, lastWrite } of this.#lanes.overlapping(lane)) {
        const mayBeOwn = delays.function > 0 || (delays.schema > 0 && !followsChecks);
        if (kind !== "read" || !mayBeOwn) found = including(found, lastWrite);
      }
    if (heldSince === undefined) return found;
    for (const { delays, lastWrite, lastPlainWrite, writtenAt } of this.#lanes.all()) {
      const mayBeOwn = delays.function > 0 && lastWrite?.access.kind === "update";
      if (writtenAt > heldSince && !mayBeOwn) found = including(found, lastWrite);
      // A release may pass the last updates, but not a plain write that waits among them.
      else if (Number(lastPlainWrite?.position) > heldSince)
        found = including(found, lastPlainWrite);
    }
    return found;
  }

  /** Moves the head to the first unsent write, and wakes the writes that the line no longer holds. */
  #advance(): void {
    const line = this.#line;
    let next: Turn | undefined;
    do {
      for (next = line.get(this.#head); this.#head <= this.position && !isUnsent(next); ) {
        this.#head++;
        this.#wake(next);
        next = line.get(this.#head);
      }
    } while (next?.earlier.length && this.#stalls.count("line"));
    const wasKept = this.#keepsLine;
    this.#keepsLine = this.#keepsOrder() !== false;
    if (wasKept && !this.#keepsLine) for (const turn of line.values()) this.#wake(turn);
    else this.#wake(next);
  }

  #wake(turn: Turn | undefined): void {
    if (!turn?.onReady || (turn.calls > 0 && !this.isReady(turn))) return;
    turn.onReady();
    turn.onReady = undefined;
  }

  #admit(): number {
    if (this.#calls < maxCalls) return ++this.position;
    const text = `Cannot start a call: ${maxCalls} are unfinished. Await some before you start more`;
    throw new PortalError(Status.RESOURCE_EXHAUSTED, text, { notExecuted: true });
  }

  #count(turn: Turn, step: 1 | -1): number {
    for (const lane of turn.written) {
      lane.writes += step;
      lane.isBusy = lane.writes > (lane.isBusy ? 0 : maxQuietWrites);
      if (step > 0) lane.writtenAt = this.position;
    }
    this.#calls += step;
    turn.calls += step;
    return turn.calls;
  }
}

/** Reports whether `turn` may be sent although `other` precedes it in a lane. */
function mayPass(turn: Turn, other: Turn): boolean {
  const { access, sequence = other.sequence } = turn;
  if (!turn.waitsFor(other)) return true;
  if (other.access.kind === "read") return other.read.some(isBusy);
  if (access.kind === "read") return isOnSilentMember(other);
  const isInSequence = other.state === "sent" && other.isNumbered && other.sequence === sequence;
  return access.kind === "write" && isInSequence;
}

/**
 * Reports whether a turn may leave its lanes. Later writes reach the earlier calls only through it, so a
 * write that has given up stays until it could have been sent.
 */
function mayClear(turn: Turn): boolean {
  if (turn.state !== "finished" || turn.unclearedWrites > 0) return false;
  return turn.isRead || turn.earlier.findLast((other) => !mayPass(turn, other)) === undefined;
}

function including(turns: Set<Turn> | undefined, turn: Turn | undefined): Set<Turn> | undefined {
  return turn ? (turns ?? new Set<Turn>()).add(turn) : turns;
}

/** Reports whether the line waits for the turn. */
function isUnsent(turn: Turn | undefined): boolean {
  return turn?.state === "waiting" && !turn.isAside;
}

function isJoined(lane: Lane<Turn>): boolean {
  return lane.turns > 0;
}

function isBusy(lane: Lane<Turn>): boolean {
  return lane.isBusy;
}

function isOnSilentMember({ written }: Turn): boolean {
  return written.some(({ delays }) => delays.member > 0);
}
