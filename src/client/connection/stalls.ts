// Lets calls pass the turns that wait for application code, for `CallOrder`.
//
// That code may itself read, so a new read passes every turn that waits for it, even indirectly. A function
// can thus wait only for functions that start after it, which rules out a cycle. A read that was called
// before the code started cannot be its own, and keeps its place.
//
// Counting a stall visits all turns behind it, which would take quadratic time for a long queue of
// functions. An update's stall is therefore counted only when some call could pass because of it.

import type { Stall, Turn } from "./turn.ts";

export class Stalls {
  readonly #wake: (turn: Turn) => void;
  readonly #uncounted: Record<Stall, Set<() => void>> = {
    function: new Set(),
    schema: new Set(),
    line: new Set(),
  };
  /**
   * The waiting reads that a function may have called. Each also passes the functions that start later,
   * if their updates have at most the given position.
   */
  readonly #ownReads = new Map<Turn, number>();

  constructor(wake: (turn: Turn) => void) {
    this.#wake = wake;
  }

  /** Stalls a turn and those that wait for it, until the returned function is called. */
  add(turn: Turn, kind: Stall): () => void {
    const count = () => this.#releaseReads(turn.countStall(kind, 1));
    const affectsReads = kind === "schema" || (kind === "function" && this.#ownReads.size > 0);
    if (affectsReads || turn.access.kind !== "update") count();
    else this.#uncounted[kind].add(count);
    return () => {
      if (!this.#uncounted[kind].delete(count)) turn.countStall(kind, -1);
    };
  }

  /** Brings the turns' counts of one kind up to date. Returns false if they already were. */
  count(kind: Stall): boolean {
    const uncounted = this.#uncounted[kind];
    if (uncounted.size === 0) return false;
    for (const count of uncounted) count();
    uncounted.clear();
    return true;
  }

  /**
   * Makes a new turn follow the `conflicts` that it may not pass. While functions are running,
   * `functionStart` is the position at which the latest one started. The caller must `forget` the turn.
   */
  place(turn: Turn, conflicts: Set<Turn>, functionStart: number | undefined): void {
    if (turn.isRead || turn.access.heldSince !== undefined) this.count("function");
    turn.followOrPass(conflicts, (other) => mayPass(turn, other, turn.position));
    if (turn.isRead && functionStart !== undefined) this.#ownReads.set(turn, functionStart);
  }

  forget(turn: Turn): void {
    if (this.#ownReads.size > 0) this.#ownReads.delete(turn);
  }

  #releaseReads(stalled: readonly Turn[]): void {
    const passes = (read: Turn, other: Turn) => mayPass(read, other, this.#ownReads.get(read) ?? 0);
    const passed = new Map<Turn, Set<Turn>>();
    for (const turn of stalled)
      for (const read of turn.later)
        if (read.isRead && passes(read, turn))
          passed.set(read, (passed.get(read) ?? new Set<Turn>()).add(turn));
    for (const [read, turns] of passed) {
      read.followOrPass(turns, (other) => passes(read, other));
      this.#wake(read);
    }
  }
}

/**
 * Reports whether `turn` passes `other`, because that waits for code which may have called `turn`. For
 * functions, this applies only to the turns up to `maxPosition`. A release passes no plain write.
 */
function mayPass({ access }: Turn, other: Turn, maxPosition: number): boolean {
  const passesFunction = other.stalls.function > 0 && other.position <= maxPosition;
  if (access.heldSince !== undefined) return passesFunction && other.access.kind === "update";
  const passesSchema = other.stalls.schema > 0 && !access.followsChecks;
  return access.kind === "read" && (passesFunction || passesSchema);
}
