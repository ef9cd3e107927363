// Walks the history of changes in revision order, across the backend and the memtables. Watch
// catch-up, hashing and MVCC compaction use it.

import { KeyValueView } from "../../../wire/key-value.ts";
import type { ValueSource } from "../memtable/change.ts";
import { Change, type Event, EventType, encodeDeleted } from "../memtable/change.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { ChunkReader } from "../tables/history-chunk.ts";
import { chunkKeyOf, walkChunks } from "../tables/history-table.ts";
import { compareRevisions, type Location } from "../tables/row-codec.ts";
import type { StoreState } from "./store-state.ts";

export interface PastChange extends Location {
  readonly isTombstone: boolean;
  replaced(): Location | undefined;
}

/**
 * Receives a change and its encoded KeyValue at source[start, end), both valid only during the
 * call. Returns false to stop the walk.
 */
export type ChangeVisitor = (
  change: PastChange,
  source: Buffer,
  start: number,
  end: number,
) => boolean | undefined;

/**
 * Visits the changes from revision (`firstMain`, `firstSub`) through the end of revision
 * `lastMain`, in order.
 */
export function walkHistory(
  state: StoreState,
  firstMain: number,
  lastMain: number,
  visit: ChangeVisitor,
  firstSub = 0,
): void {
  let shouldContinue = true;
  const visitChunk = (chunk: ChunkReader): boolean => {
    while (shouldContinue && chunk.next()) {
      if (chunk.main < firstMain || (chunk.main === firstMain && chunk.sub < firstSub)) continue;
      const source = chunk.source as Buffer;
      shouldContinue =
        chunk.main <= lastMain &&
        visit(chunk, source, chunk.keyValueStart, chunk.keyValueEnd) !== false;
    }
    return shouldContinue;
  };
  const visitChange = (change: Change): boolean => {
    shouldContinue =
      change.main <= lastMain && visit(change, change.slab, change.start, change.end) !== false;
    return shouldContinue;
  };
  const { backend, flushedRevision } = state;
  if (firstMain <= flushedRevision)
    walkChunks(backend, chunkKeyOf(backend, firstMain, firstSub), lastMain, visitChunk);
  for (const memtable of state.reader.memtables.toReversed()) {
    if (shouldContinue) walkMemtable(memtable, firstMain, firstSub, visitChange, visitChunk);
  }
}

/**
 * Visits a memtable's Change objects and the chunks of its packed deletes in revision order, until
 * a visitor returns false.
 */
function walkMemtable(
  memtable: Memtable,
  firstMain: number,
  firstSub: number,
  visitChange: (change: Change) => boolean,
  visitChunk: (chunk: ChunkReader) => boolean,
): void {
  const { changes, packed } = memtable;
  let changeAt = memtable.indexOf(firstMain, firstSub);
  for (let blockAt = packed?.indexOf(firstMain, firstSub) ?? 0; ; blockAt++) {
    const block = packed?.blocks[blockAt];
    for (; changeAt < changes.length; changeAt++) {
      const change = changes[changeAt] as Change;
      if (block && compareRevisions(change.main, change.sub, block.main, block.sub) > 0) break;
      if (!visitChange(change)) return;
    }
    if (!block) return;
    const reader = new ChunkReader();
    for (const { slab, start, end, main, sub } of block.chunks()) {
      if (!visitChunk(reader.reset(slab, start, end, main, sub))) return;
    }
  }
}

export type EventsResult =
  | { readonly events: Event[]; readonly nextRevision: number; readonly nextSub: number }
  | { readonly error: "compacted" };

/** The fixed CPU cost of an event, expressed as the number of bytes that take as long to copy. */
const eventCostBytes = 32;

const noValues: ValueSource = { load: () => undefined };

/** Implements `HoldableHistory.eventsSince` (watch/watch-event.ts). */
export function eventsSince(
  state: StoreState,
  revision: number,
  limitBytes: number,
  sub?: number,
  isHeld = false,
): EventsResult {
  if (state.unapplied) throw state.unapplied.error;
  const oldest = isHeld ? state.intactRevision : state.compactRevision;
  if (revision < oldest) return { error: "compacted" };
  const events: Event[] = [];
  const last = sub ? revision : state.currentRevision;
  let nextRevision = Math.max(revision, last + 1);
  let nextSub = 0;
  let bytes = 0;
  const visit: ChangeVisitor = (change, source, start, end) => {
    if (bytes >= limitBytes) {
      const isWithin = change.main === (events[events.length - 1] as Event).main;
      if (!isWithin || sub !== undefined) {
        nextRevision = change.main;
        nextSub = isWithin ? change.sub : 0;
        return false;
      }
    }
    bytes += end - start + eventCostBytes;
    // The versions that the oldest revision replaced are compacted, even if they are still stored.
    if (change.main === oldest) events.push(pastEvent(noValues, change, source, start, end));
    else if (change instanceof Change) events.push(change);
    else events.push(pastEvent(state.reader, change, source, start, end));
    return undefined;
  };
  walkHistory(state, revision, last, visit, sub);
  return { events, nextRevision, nextSub };
}

/** An event that was decoded from a chunk of history. */
class PastEvent implements Event {
  readonly type: 0 | 1;
  readonly keyText: string;
  readonly main: number;
  readonly sub: number;
  readonly kv: Buffer;
  readonly #replaced: Location | undefined;
  readonly #values: ValueSource;

  constructor(
    type: 0 | 1,
    keyText: string,
    main: number,
    sub: number,
    kv: Buffer,
    replaced: Location | undefined,
    values: ValueSource,
  ) {
    this.type = type;
    this.keyText = keyText;
    this.main = main;
    this.sub = sub;
    this.kv = kv;
    this.#replaced = replaced;
    this.#values = values;
  }

  get key(): Buffer {
    return Buffer.from(this.keyText, "latin1");
  }

  get prevKv(): Uint8Array | undefined {
    return this.#replaced && this.#values.load(this.#replaced);
  }
}

function pastEvent(
  values: ValueSource,
  change: PastChange,
  source: Buffer,
  start: number,
  end: number,
): Event {
  const { keyStart, keyEnd } = new KeyValueView().read(source, start, end);
  const keyText = source.latin1Slice(keyStart, keyEnd);
  const type = change.isTombstone ? EventType.delete : EventType.put;
  const kv = change.isTombstone
    ? encodeDeleted(keyText, change.main)
    : Buffer.from(source.subarray(start, end));
  return new PastEvent(type, keyText, change.main, change.sub, kv, change.replaced(), values);
}
