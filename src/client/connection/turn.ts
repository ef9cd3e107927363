// A call's place in `CallOrder`. Turns form an acyclic graph, whose edges say which call waits for which.
//
// Invariant: for each kind of stall, a turn counts its own stalls and the stalled turns that it directly
// waits for. The count is therefore positive exactly while some chain of waits leads to a counted stall.

import type { DeepPartial, TxnRequest } from "../../wire/generated/rpc.ts";
import type { Keys, Lane } from "./lanes.ts";

export interface Access {
  /** A plain write is a single request. An update reads before it writes, and is not in the line. */
  readonly kind: "read" | "write" | "update";
  readonly reads?: readonly Keys[];
  readonly writes?: readonly (Keys & { ignoreValue?: boolean; ignoreLease?: boolean })[];
  /** The request of a transaction. */
  readonly txn?: DeepPartial<TxnRequest>;
  /** Makes the call follow the writes of all keys that were called after this `position`. */
  readonly heldSince?: number | undefined;
  /** Makes a read wait for the schemas that are checking earlier puts. */
  readonly followsChecks?: boolean;
}

/**
 * A turn that waits for a function or a schema is passed by the calls that this code may have made.
 * With a stall of the kind "line", it is passed by the plain writes of other keys.
 */
const stallKinds = ["function", "schema", "line"] as const;
export type Stall = (typeof stallKinds)[number];

const noLanes: readonly Lane<Turn>[] = [];
const noTurns: ReadonlySet<Turn> = new Set();

export class Turn {
  readonly access: Access;
  readonly position: number;
  written = noLanes;
  read = noLanes;
  /** The turns that this one has followed. `waitsFor` reports whether it still follows one. */
  readonly earlier: Turn[] = [];
  /** A finished turn is cleared once the earlier calls are, since its call may give up before them. */
  state: "waiting" | "sent" | "finished" | "cleared" = "waiting";
  readonly delays = { function: 0, schema: 0, member: 0 };
  readonly stalls = { function: 0, schema: 0, line: 0 };
  /** True once the line has stopped waiting for the turn. The turn still waits for the line before it. */
  isAside = false;
  unclearedWrites = 0;
  /** The number of unfinished calls that share the turn. */
  calls = 0;
  hasLaterWrite = false;
  /** True if the call is a single request, whose `UnaryCall` finishes the turn. */
  endsWithRequest = false;
  /** The sequence of the turn's write, and whether the write in flight has a number in it. */
  sequence: object | undefined;
  isNumbered = false;
  /** True if a later write of its keys may have taken effect, so that another try could undo it. */
  isOvertaken = false;
  onReady: (() => void) | undefined;
  /** Asks a waiting update to start its functions before its turn. */
  startEarly: (() => void) | undefined;
  #later: Set<Turn> | undefined;

  constructor(access: Access, position: number) {
    this.access = access;
    this.position = position;
  }

  /** The turns that directly wait for this one. */
  get later(): ReadonlySet<Turn> {
    return this.#later ?? noTurns;
  }

  get isRead(): boolean {
    return this.access.kind === "read";
  }

  waitsFor(other: Turn): boolean {
    return other.later.has(this);
  }

  follow(other: Turn): void {
    if (this.waitsFor(other)) return;
    this.earlier.push(other);
    other.#later = (other.#later ?? new Set<Turn>()).add(this);
    this.#countEdge(other, 1);
  }

  unfollow(other: Turn): void {
    if (other.#later?.delete(this)) this.#countEdge(other, -1);
  }

  /** Follows `others`, but replaces each one that it may pass with the writes that this one waits for. */
  followOrPass(others: Set<Turn>, mayPass: (other: Turn) => boolean): void {
    for (const other of others) {
      if (!mayPass(other)) this.follow(other);
      else {
        this.unfollow(other);
        for (const one of other.earlier) if (!one.isRead && other.waitsFor(one)) others.add(one);
      }
    }
  }

  /** Adds or removes a stall. Returns the turns that have thereby become stalled or free. */
  countStall(kind: Stall, step: 1 | -1): Turn[] {
    const changed: Turn[] = [];
    const count = (turn: Turn) => {
      turn.stalls[kind] += step;
      turn.isAside ||= kind === "line";
      if (turn.stalls[kind] === (step > 0 ? 1 : 0)) changed.push(turn);
    };
    count(this);
    for (const turn of changed) turn.later.forEach(count);
    return changed;
  }

  #countEdge(other: Turn, step: 1 | -1): void {
    if (!this.isRead && !other.isRead) this.unclearedWrites += step;
    const { stalls } = other;
    if (stalls.function + stalls.schema + stalls.line === 0) return;
    for (const kind of stallKinds) if (stalls[kind] > 0) this.countStall(kind, step);
  }
}
