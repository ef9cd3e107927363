// Lets a write follow an unnumbered write of its key without waiting for the reply, while the member or
// its leader is 0.5.0. Such a member keeps the order across keys, so a write that waited for its key
// would hold up the writes of all other keys for a round trip.
//
// The member executes the writes of a connection in the order of their arrival. A write may therefore
// ride behind another if both leave in the same flight, which ends at `process.nextTick`. A later
// flight could reach another member or another leader first, so it has to wait.
//
// Invariant: a write that has a rider is not sent again until its whole flight has been answered. By then,
// `Turn.isOvertaken` says whether a rider may have taken effect.

import type { Turn } from "../turn.ts";

/** The unnumbered writes that one sequence has sent before the next tick. */
export class Flight {
  isOpen = true;
  readonly unanswered = new Set<Turn>();
  /** The writes that a later write of their key has followed in this flight. */
  readonly followed = new Set<Turn>();

  constructor(onClose: () => void) {
    process.nextTick(() => {
      this.isOpen = false;
      onClose();
    });
  }
}

export class Flights {
  /** The flight of each write's latest unnumbered copy. */
  readonly #flights = new WeakMap<Turn, Flight>();
  /** The writes that have had to wait for an earlier flight. */
  readonly #missed = new WeakSet<Turn>();
  #lastSent: Turn | undefined;

  board(turn: Turn, flight: Flight): void {
    for (const other of turn.earlier) if (flight.unanswered.has(other)) flight.followed.add(other);
    flight.unanswered.add(turn);
    this.#flights.set(turn, flight);
    this.#missed.delete(turn);
    this.#lastSent = turn;
  }

  /** Notes that a write is no longer in flight. Returns the writes that may now be sent again. */
  land(turn: Turn): Iterable<Turn> {
    const flight = this.#flights.get(turn);
    if (turn === this.#lastSent) this.#lastSent = undefined;
    return flight?.unanswered.delete(turn) && flight.unanswered.size === 0 ? flight.followed : [];
  }

  /** Reports whether `turn` may be sent although `other` precedes it in a lane. */
  mayRide(turn: Turn, other: Turn): boolean {
    const { access, sequence = other.sequence } = turn;
    const flight = this.#flights.get(other);
    if (access.kind !== "write" || !flight?.unanswered.has(other)) return false;
    if (flight.isOpen && sequence === other.sequence) return true;
    this.#missed.add(turn);
    return false;
  }

  /** Reports whether a write must wait, although no earlier call of its keys is in its way. */
  holds(turn: Turn): boolean {
    const flight = this.#flights.get(turn);
    if (flight?.followed.has(turn) && flight.unanswered.size > 0) return true;
    // Waiting for all flights lets the whole backlog leave in one. Otherwise, two busy keys that are
    // out of step would stop the line at every write.
    return this.#missed.has(turn) && !turn.isAside && this.#lastSent?.isAside === false;
  }
}
