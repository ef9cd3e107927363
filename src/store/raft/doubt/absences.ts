// A leader's durable record of the voters that it does not count.
//
// A member in doubt must normally hear from every voter, because any of them may hold the only other
// copy of a committed entry. A voter that the leader did not count cannot be that holder. The leader
// therefore records each silent voter with its match index, and a member in doubt need not wait for
// that voter (`recordedAbsence` in judge.ts).
//
// Invariant: if the disk names a voter with index i in term T, then no entry of T after i was
// committed with that voter's acknowledgement. A new absence may reach the disk late or never. A
// return must be durable first, so the voter's acknowledgements wait for it.
//
// The record is a file of its own, and is written only when a voter leaves or returns. An entry in the
// log would not do, because a torn tail can lose the return together with the writes after it.

import { type Message, MessageType } from "../message.ts";

export interface Absences {
  /** The term that the member led. */
  readonly term: number;
  /** The last index that each absent voter has acknowledged in that term. */
  readonly matches: ReadonlyMap<bigint, number>;
  /** False if the record may be an old copy, which could lack a return. */
  readonly isCurrent: boolean;
}

export const noAbsences: Absences = { term: 0, matches: new Map(), isCurrent: true };

/**
 * The quorum checks for which a leader may fail to store a return. A leader with a hung disk usually
 * hands over much sooner. This is long, because an election is costly if every disk is slow.
 */
const maxDeferredChecks = 30;

export class AbsenceTracker {
  #record: Absences;
  /** The last record that the caller was asked to store, unless that write has failed. */
  #submitted: Absences | undefined;
  #isStoring = false;
  #needsStore = false;
  /** The voters that the disk may name. */
  #uncounted: Set<bigint>;
  /** The latest acknowledgement of each voter whose return is not durable yet. */
  readonly #deferred = new Map<bigint, Message>();
  #deferredChecks = 0;

  constructor(stored: Absences) {
    this.#record = stored;
    this.#uncounted = new Set(stored.matches.keys());
  }

  get record(): Absences {
    return this.#record;
  }

  get hasWork(): boolean {
    return this.#needsStore && !this.#isStoring;
  }

  /** Stops counting a voter. The first absence of a term replaces the record of an earlier one. */
  onSilent(term: number, id: bigint, match: number): void {
    const kept = this.#record.term === term ? this.#record.matches : noAbsences.matches;
    if (kept.has(id)) return;
    this.#record = { term, matches: new Map([...kept, [id, match]]), isCurrent: true };
    this.#uncounted.add(id);
    this.#needsStore = true;
  }

  /** Ends the absence of the sender. Returns true if `onStored` will release the message. */
  defers(message: Message): boolean {
    const { from, type, reject } = message;
    if (this.#uncounted.size === 0 || !this.#uncounted.has(from)) return false;
    // A member without a term sends proposals, and still needs its own absence to assume a move.
    if (type === MessageType.prop) return false;
    const matches = new Map(this.#record.matches);
    if (matches.delete(from)) this.#record = { ...this.#record, matches };
    this.#needsStore = this.#record !== this.#submitted;
    if (type !== MessageType.appResp || reject) return false;
    this.#deferred.set(from, message);
    return true;
  }

  /** Returns true if a voter acknowledges entries, but its return is not durable yet. */
  isReturning(id: bigint): boolean {
    return this.#deferred.has(id);
  }

  /** Called at each quorum check. Returns true if the leader's disk has kept a voter out for too long. */
  isStuck(): boolean {
    if (this.#deferred.size === 0 || ++this.#deferredChecks < maxDeferredChecks) return false;
    this.#release();
    return true;
  }

  /** Returns the record if the caller must store it. One write is in flight at a time. */
  take(): Absences | undefined {
    if (!this.hasWork) return undefined;
    [this.#needsStore, this.#isStoring, this.#submitted] = [false, true, this.#record];
    return this.#record;
  }

  /** Returns the acknowledgements that may now count. A voter's next message retries a failure. */
  onStored(isDurable: boolean): Message[] {
    this.#isStoring = false;
    if (!isDurable) this.#submitted = undefined;
    if (this.#submitted !== this.#record) return [];
    this.#uncounted = new Set(this.#record.matches.keys());
    return this.#release();
  }

  #release(): Message[] {
    const released = [...this.#deferred.values()];
    this.#deferred.clear();
    this.#deferredChecks = 0;
    return released;
  }
}
