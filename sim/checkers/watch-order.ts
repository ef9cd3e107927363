// Checks that a watch receives every change in its range exactly once, in order and unaltered, by
// comparing its events with the changes of each revision.

import { isWithin, type ObservedEvent, type ObservedWatch, type Report } from "./history.ts";
import { changesOf } from "./reference-store.ts";

export function checkWatch(
  watch: ObservedWatch,
  changes: ReadonlyMap<number, readonly ObservedEvent[]>,
  report: Report,
): void {
  const expected = expectedEvents(watch, changes);
  const fail = (text: string) => report({ property: "watch", text: `${watch.name}: ${text}` });
  for (let i = 0; i < watch.events.length; i++) {
    const seen = watch.events[i] as ObservedEvent;
    const wanted = expected[i];
    if (wanted === undefined) {
      fail(`received the extra event ${describe(seen)}, expected only ${expected.length} events`);
      return;
    }
    if (!same(seen, wanted)) {
      fail(`event ${i} is ${describe(seen)}, expected ${describe(wanted)}`);
      return;
    }
  }
  const next = expected[watch.events.length];
  if (next !== undefined && next.revision <= watch.completeUpTo) {
    fail(
      `never received ${describe(next)}, expected all events up to revision ${watch.completeUpTo}`,
    );
  }
}

function expectedEvents(
  watch: ObservedWatch,
  changes: ReadonlyMap<number, readonly ObservedEvent[]>,
): ObservedEvent[] {
  const last = Math.max(watch.completeUpTo, watch.events[watch.events.length - 1]?.revision ?? 0);
  const expected: ObservedEvent[] = [];
  for (let revision = watch.startRevision; revision <= last; revision++) {
    // The watch cannot receive revisions that were compacted before it read them.
    const gap = watch.gaps.find((g) => revision >= g.wanted && revision < g.resumed);
    if (gap) continue;
    for (const event of changes.get(revision) ?? []) {
      if (isWithin(event.key, watch.key, watch.rangeEnd)) expected.push(event);
    }
  }
  return expected;
}

function same(a: ObservedEvent, b: ObservedEvent): boolean {
  return (
    a.type === b.type &&
    a.key === b.key &&
    a.revision === b.revision &&
    changesOf(a) === changesOf(b)
  );
}

function describe(event: ObservedEvent): string {
  const what = event.type === "put" ? `put ${event.key}=${event.kv?.value}` : `delete ${event.key}`;
  return `${what} at ${event.revision}`;
}
