// Tracks the position of one watch.
//
// Invariant: every event with a revision below `nextRevision` has been delivered exactly once, and
// no other event has been delivered. A new server-side watch that starts at `nextRevision`
// therefore resumes without gaps or duplicates.

import type { Event } from "../generated/kv.ts";
import type { WatchResponse } from "../generated/rpc.ts";

/** The fields that the watch responses of gRPC and of the native protocol have in common. */
export type WatchUpdate = Pick<WatchResponse, "header" | "events" | "fragment">;

export interface Advance {
  readonly events: readonly Event[];
  /** The watch is complete up to and including this revision. */
  readonly revision: number;
}

export class WatchCursor {
  #nextRevision: number;
  /** Buffered events of a revision whose remaining fragments have not arrived yet. */
  #incomplete: Event[] = [];

  /** A `startRevision` of 0 starts the watch at the moment that the server creates it. */
  constructor(startRevision: number) {
    this.#nextRevision = startRevision;
  }

  get nextRevision(): number {
    return this.#nextRevision;
  }

  /** Records that the server created the watch at `storeRevision`. */
  created(storeRevision: number): void {
    if (this.#nextRevision === 0) this.#nextRevision = storeRevision + 1;
  }

  /**
   * Discards any incomplete revision after the stream broke. The resumed watch delivers it again.
   */
  interrupted(): void {
    this.#incomplete = [];
  }

  /**
   * Processes a response and returns the new events or progress, or undefined if there is neither.
   */
  accept(response: WatchUpdate): Advance | undefined {
    if (response.events.length === 0 && this.#incomplete.length === 0) {
      return this.#progress(response.header?.revision ?? 0);
    }
    const events = this.#incomplete;
    for (const event of response.events) events.push(event);
    const complete = response.fragment ? withoutLastRevision(events) : events.length;
    if (complete === 0) return undefined;
    this.#incomplete = events.splice(complete);
    const fresh = events.filter((event) => revisionOf(event) >= this.#nextRevision);
    const last = fresh.at(-1);
    if (!last) return undefined;
    this.#nextRevision = revisionOf(last) + 1;
    return { events: fresh, revision: revisionOf(last) };
  }

  #progress(revision: number): Advance | undefined {
    if (revision + 1 < this.#nextRevision) return undefined;
    this.#nextRevision = revision + 1;
    return { events: [], revision };
  }
}

/** Returns the number of events that precede the last revision in the list. */
function withoutLastRevision(events: readonly Event[]): number {
  const last = events.at(-1);
  // A very large revision arrives in thousands of fragments, so avoid rescanning it for each one.
  if (!last || revisionOf(events[0] as Event) === revisionOf(last)) return 0;
  let count = events.length;
  while (count > 0 && revisionOf(events[count - 1] as Event) === revisionOf(last)) count--;
  return count;
}

function revisionOf(event: Event): number {
  return event.kv?.modRevision ?? 0;
}
