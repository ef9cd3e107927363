// Checks strict serializability, using the revisions as the serial order. Given all calls and the
// changes of each revision, it checks that:
//
// - Exactly one call or lease expiry produced each revision.
// - Each response matches that of a reference store which executes the calls in revision order.
// - No call is ordered before a call that had returned before it was invoked.
//
// The revisions supply the order, so no search is needed. The check is complete for such histories,
// and its cost is linear in their length.

import {
  type Action,
  type Call,
  describeAction,
  describeOutcome,
  type ObservedEvent,
  type Outcome,
  type Report,
} from "./history.ts";
import { changesOf, ReferenceStore, sameKeyValues, type WriteAction } from "./reference-store.ts";

export interface RevisionHistory {
  /** The changes of each revision, starting at 2. An empty store is at revision 1. */
  readonly changes: ReadonlyMap<number, readonly ObservedEvent[]>;
  readonly lastRevision: number;
  readonly calls: readonly Call[];
  /** Returns true if a lease's expiry or revocation can explain the events of a revision. */
  readonly isLeaseEnd?: (events: readonly ObservedEvent[]) => boolean;
}

type OkOutcome = Extract<Outcome, { kind: "ok" }>;

export function checkRevisionOrder(history: RevisionHistory, report: Report): void {
  new RevisionOrder(history, report).check();
}

class RevisionOrder {
  readonly #history: RevisionHistory;
  readonly #report: Report;
  readonly #store = new ReferenceStore();
  /**
   * Acknowledged calls by revision. A writer created the revision, and readers only observed it.
   */
  readonly #writers = new Map<number, Call>();
  readonly #readers = new Map<number, Call[]>();
  readonly #unknown: Call[] = [];
  /** The revisions that calls with an unknown outcome turned out to have written. */
  readonly #found = new Map<Call, number>();

  constructor(history: RevisionHistory, report: Report) {
    this.#history = history;
    this.#report = report;
  }

  check(): void {
    for (const call of this.#history.calls) this.#index(call);
    this.#checkReaders(1);
    for (let revision = 2; revision <= this.#history.lastRevision; revision++) {
      const events = this.#history.changes.get(revision);
      if (events === undefined) {
        this.#fail("history", `revision ${revision} is missing from what the members applied`);
        return;
      }
      this.#checkWrite(revision, events);
      this.#store.apply(revision, events);
      this.#checkReaders(revision);
    }
    this.#checkEnd();
    this.#checkRealTimeOrder();
  }

  /** Indexes a call by the revision in its response, or records that its outcome is unknown. */
  #index(call: Call): void {
    const { action, outcome } = call;
    if (action.kind !== "write" && action.kind !== "read") return;
    if (outcome.kind === "unknown") this.#unknown.push(call);
    if (outcome.kind !== "ok") return;
    if (action.kind === "write" && hasEffect(action, outcome)) {
      const other = this.#writers.get(outcome.revision);
      if (other) this.#fail("one write per revision", `${text(call)} and ${text(other)}`);
      this.#writers.set(outcome.revision, call);
      return;
    }
    const readers = this.#readers.get(outcome.revision);
    if (readers) readers.push(call);
    else this.#readers.set(outcome.revision, [call]);
  }

  #checkWrite(revision: number, events: readonly ObservedEvent[]): void {
    const writer = this.#writers.get(revision);
    if (writer) {
      const outcome = this.#store.execute(writer.action as WriteAction, revision);
      if (!sameChanges(outcome.changes, events)) {
        const seen = events.map(describeEvent).join(", ");
        this.#fail("acknowledged write", `${text(writer)}, but revision ${revision} holds ${seen}`);
      }
      this.#compareResults(writer, outcome.succeeded, outcome.results);
      return;
    }
    if (this.#claimUnknown(revision, events)) return;
    if (this.#history.isLeaseEnd?.(events) === true) return;
    const seen = events.map(describeEvent).join(", ");
    this.#fail(
      "unexplained revision",
      `no call explains revision ${revision}: ${seen}${this.#describeWriters(events)}`,
    );
  }

  /**
   * Attributes the revision to a call with an unknown outcome that would have made exactly these
   * changes. Returns false if there is no such call.
   */
  #claimUnknown(revision: number, events: readonly ObservedEvent[]): boolean {
    for (const [i, call] of this.#unknown.entries()) {
      if (call.action.kind !== "write") continue;
      const { changes } = this.#store.execute(call.action, revision);
      if (changes.length === 0 || !sameChanges(changes, events)) continue;
      this.#unknown.splice(i, 1);
      // A delete has no unique value, so another call may have made it. Exclude it from the
      // real-time check.
      if (events.some((event) => event.type === "put")) this.#found.set(call, revision);
      return true;
    }
    return false;
  }

  #checkReaders(revision: number): void {
    for (const call of this.#readers.get(revision) ?? []) {
      const { action } = call;
      if (action.kind === "write") {
        const { changes, succeeded, results } = this.#store.execute(action, revision + 1);
        if (changes.length > 0) {
          this.#fail("acknowledged write", `${text(call)}, but it should have modified the store`);
        }
        this.#compareResults(call, succeeded, results);
      } else if (action.kind === "read") {
        this.#compareRead(call, action);
      }
    }
    this.#readers.delete(revision);
  }

  #compareRead(call: Call, action: Extract<Action, { kind: "read" }>): void {
    const at = action.revision === 0 ? this.#store.revision : action.revision;
    const expected = this.#store.range(action.key, action.rangeEnd, at);
    const [seen] = (call.outcome as OkOutcome).results;
    if (seen?.kind === "get" && sameKeyValues(seen.kvs, expected)) return;
    const list = expected.map((kv) => `${kv.key}=${kv.value}@${kv.modRevision}`).join(" ");
    this.#fail("read", `${text(call)}, but the range at revision ${at} is [${list}]`);
  }

  #compareResults(call: Call, succeeded: boolean, results: OkOutcome["results"]): void {
    const seen = call.outcome as OkOutcome;
    const same =
      seen.succeeded === succeeded &&
      seen.results.length === results.length &&
      results.every((result, i) => {
        const other = seen.results[i];
        if (result.kind !== other?.kind) return false;
        if (result.kind === "delete" && other.kind === "delete")
          return result.deleted === other.deleted;
        if (result.kind === "get" && other.kind === "get")
          return sameKeyValues(result.kvs, other.kvs);
        return true;
      });
    if (same) return;
    const expected = describeOutcome({ kind: "ok", revision: seen.revision, succeeded, results });
    this.#fail("reply", `${text(call)}, expected ${expected}`);
  }

  /** Checks that no acknowledged call has a revision above the cluster's final revision. */
  #checkEnd(): void {
    const { lastRevision } = this.#history;
    for (const [revision, call] of this.#writers) {
      if (revision > lastRevision) {
        this.#fail(
          "acknowledged write",
          `${text(call)} is lost: the last revision is ${lastRevision}`,
        );
      }
    }
    for (const calls of this.#readers.values()) {
      for (const call of calls) {
        this.#fail(
          "read",
          `${text(call)} observed a revision that does not exist: the last revision is ${lastRevision}`,
        );
      }
    }
  }

  /** Checks that the revision order is consistent with the real-time order of the calls. */
  #checkRealTimeOrder(): void {
    const marks: { at: number; call: Call; isReturn: boolean }[] = [];
    for (const call of this.#history.calls) {
      if (this.#revisionOf(call) === undefined) continue;
      marks.push({ at: call.invokedAt, call, isReturn: false });
      if (call.outcome.kind === "ok") marks.push({ at: call.returnedAt, call, isReturn: true });
    }
    marks.sort((a, b) => a.at - b.at);
    /**
     * Maps each call to the call with the highest revision that had returned before it was invoked.
     */
    const floors = new Map<Call, Call | undefined>();
    let latest: Call | undefined;
    for (const { call, isReturn } of marks) {
      if (!isReturn) floors.set(call, latest);
      else if (latest === undefined || this.#at(call) > this.#at(latest)) latest = call;
    }
    for (const [call, floor] of floors) {
      if (floor === undefined) continue;
      if (call.action.kind === "read" && call.action.isSerializable) continue;
      // A write needs a strictly higher revision. A read may have the same revision as the write
      // that it observes.
      const isWrite = this.#writers.get(this.#at(call)) === call || this.#found.has(call);
      const isEarlier = isWrite
        ? this.#at(call) <= this.#at(floor)
        : this.#at(call) < this.#at(floor);
      if (isEarlier) {
        const property = isWrite ? "real time order" : "stale read";
        this.#fail(
          property,
          `${text(call)} is ordered at revision ${this.#at(call)}, but was invoked after ${text(floor)} had returned`,
        );
      }
    }
  }

  #revisionOf(call: Call): number | undefined {
    if (call.action.kind !== "write" && call.action.kind !== "read") return undefined;
    return call.outcome.kind === "ok" ? call.outcome.revision : this.#found.get(call);
  }

  #at(call: Call): number {
    return this.#revisionOf(call) ?? 0;
  }

  /**
   * Describes the calls that tried to write these values and their outcomes, for a violation's
   * message.
   */
  #describeWriters(events: readonly ObservedEvent[]): string {
    const values = new Set(events.flatMap((event) => (event.kv ? [event.kv.value] : [])));
    const authors = this.#history.calls.filter(
      ({ action }) =>
        action.kind === "write" &&
        [...action.success, ...action.failure].some((s) => s.kind === "put" && values.has(s.value)),
    );
    return authors.map((call) => `; ${text(call)} (invoked once)`).join("");
  }

  #fail(property: string, message: string): void {
    this.#report({ property, text: message });
  }
}

function hasEffect(action: WriteAction, outcome: OkOutcome): boolean {
  const steps = outcome.succeeded ? action.success : action.failure;
  return steps.some((step, i) => {
    const result = outcome.results[i];
    return step.kind === "put" || (result?.kind === "delete" && result.deleted > 0);
  });
}

function sameChanges(expected: readonly ObservedEvent[], seen: readonly ObservedEvent[]): boolean {
  if (expected.length !== seen.length) return false;
  return expected.every((event, i) => {
    const other = seen[i] as ObservedEvent;
    if (event.type !== other.type || event.key !== other.key) return false;
    return changesOf(event) === changesOf(other);
  });
}

function describeEvent(event: ObservedEvent): string {
  return event.type === "put" ? `put ${event.key}=${event.kv?.value}` : `delete ${event.key}`;
}

function text(call: Call): string {
  return `${call.client} at ${call.member}, call ${call.id}: ${describeAction(call.action)} → ${describeOutcome(call.outcome)}`;
}
