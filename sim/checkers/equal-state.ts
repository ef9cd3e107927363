// Checks that replicas do not diverge. Every member must have the same changes at a revision, and
// the same state digest at an applied index, as the first member that reached it. The other
// checkers use the changes that are recorded here.

import type { ObservedEvent, Report } from "./history.ts";
import { changesOf } from "./reference-store.ts";

export class EqualState {
  /** The changes of each revision. */
  readonly changes = new Map<number, readonly ObservedEvent[]>();
  lastRevision = 1;
  readonly #report: Report;
  readonly #digests = new Map<number, { readonly digest: string; readonly member: string }>();

  constructor(report: Report) {
    this.#report = report;
  }

  /**
   * Records or compares the changes that a member has at `revision`. Returns true if the revision
   * is new.
   */
  noteChanges(revision: number, events: readonly ObservedEvent[], member: string): boolean {
    const known = this.changes.get(revision);
    if (known === undefined) {
      this.changes.set(revision, events);
      this.lastRevision = Math.max(this.lastRevision, revision);
      return true;
    }
    const isSame =
      known.length === events.length &&
      known.every((event, i) => textOf(event) === textOf(events[i] as ObservedEvent));
    if (!isSame) {
      this.#report({
        property: "equal state",
        text: `revision ${revision} is ${events.map(textOf).join(", ")} on ${member}, but ${known.map(textOf).join(", ")} on another member`,
      });
    }
    return false;
  }

  /** Records or compares the digest of a member's state after it applied the entry at `index`. */
  noteDigest(index: number, digest: string, member: string): void {
    const known = this.#digests.get(index);
    if (known === undefined) this.#digests.set(index, { digest, member });
    else if (known.digest !== digest) {
      this.#report({
        property: "equal state",
        text: `after entry ${index}, ${member} has ${digest}, but ${known.member} has ${known.digest}`,
      });
    }
  }
}

function textOf(event: ObservedEvent): string {
  return `${event.type} ${event.key} ${changesOf(event)}`;
}
