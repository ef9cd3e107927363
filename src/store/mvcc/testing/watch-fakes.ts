// Fakes for testing the watch hub: a history backed by a plain array, a sink that records events as
// text, and the loop that the hub's owner runs.

import { Event, KeyValue } from "../../../wire/generated/kv.ts";
import type { EventRun } from "../watch/event-run.ts";
import type {
  EventChunk,
  HoldableHistory,
  WatchableBatch,
  WatchableEvent,
} from "../watch/watch-event.ts";
import type { WatchHub } from "../watch/watch-hub.ts";
import type { WatchSink } from "../watch/watcher.ts";

/** A change to apply. Without a value, it is a delete. */
export interface Change {
  readonly key: string;
  readonly value?: string;
}

export class ArrayHistory implements HoldableHistory {
  currentRevision = 1;
  compactRevision = 0;
  reads = 0;
  onBatch: ((batch: WatchableBatch) => void) | undefined;
  readonly batches: WatchableBatch[] = [];
  readonly #live = new Map<string, { kv: Buffer; createRevision: number; version: number }>();

  put(key: string, value: string): void {
    this.apply([{ key, value }]);
  }

  delete(key: string): void {
    this.apply([{ key }]);
  }

  /**
   * Applies one transaction. Deleting an absent key does nothing, and a transaction without effect
   * creates no revision.
   */
  apply(changes: readonly Change[]): void {
    const revision = this.currentRevision + 1;
    const events: WatchableEvent[] = [];
    for (const change of changes) {
      const event = this.#change(change, revision);
      if (event !== undefined) events.push({ ...event, sub: events.length });
    }
    if (events.length === 0) return;
    const batch = { revision, events };
    this.batches.push(batch);
    this.currentRevision = revision;
    this.onBatch?.(batch);
  }

  /** Does nothing, because this history never removes events. */
  hold(): () => void {
    return () => {};
  }

  compact(revision: number): void {
    this.compactRevision = revision;
  }

  eventsSince(
    revision: number,
    limitBytes: number,
    sub = 0,
    isHeld = false,
  ): EventChunk | { readonly error: "compacted" } {
    this.reads++;
    if (revision < this.compactRevision && !isHeld) return { error: "compacted" };
    const events: WatchableEvent[] = [];
    let at = Math.max(0, revision - 2);
    let size = 0;
    for (; at < this.batches.length && size < limitBytes; at++) {
      for (const event of (this.batches[at] as WatchableBatch).events) {
        if (event.main === revision && event.sub < sub) continue;
        events.push(event);
        size += event.kv.length;
      }
    }
    return { events, nextRevision: at + 2 };
  }

  #change(change: Change, revision: number): Omit<WatchableEvent, "sub"> | undefined {
    const key = Buffer.from(change.key);
    const keyText = key.toString("latin1");
    const previous = this.#live.get(change.key);
    if (change.value === undefined) {
      if (previous === undefined) return undefined;
      this.#live.delete(change.key);
      return {
        type: 1,
        keyText,
        main: revision,
        kv: encode(key, revision, 0, 0, ""),
        prevKv: previous.kv,
      };
    }
    const createRevision = previous?.createRevision ?? revision;
    const version = (previous?.version ?? 0) + 1;
    const kv = encode(key, revision, createRevision, version, change.value);
    this.#live.set(change.key, { kv, createRevision, version });
    return { type: 0, keyText, main: revision, kv, prevKv: previous?.kv };
  }
}

function encode(
  key: Buffer,
  modRevision: number,
  createRevision: number,
  version: number,
  value: string,
): Buffer {
  const message = {
    key,
    modRevision,
    createRevision,
    version,
    value: Buffer.from(value),
    lease: 0n,
  };
  return Buffer.from(KeyValue.encode(message).finish());
}

/** Records the events that it receives as lines like "7 put key=value was old". */
export class RecordingSink implements WatchSink {
  readonly events: string[] = [];
  /** The revisions of each delivery's events. */
  readonly revisionRuns: number[][] = [];
  full = false;
  compactedAt: number | undefined;
  caughtUpCalls = 0;
  onDeliver: (() => void) | undefined;
  maxMeasuredBytes = 0;
  /**
   * The parts of a large revision received so far. They are recorded as one delivery when the last
   * part arrives.
   */
  readonly #parts: Buffer[] = [];

  get deliveries(): number {
    return this.revisionRuns.length;
  }

  keys(): string[] {
    return this.events.map((line) => (line.split(" ")[2] as string).split("=")[0] as string);
  }

  deliver(run: EventRun, from: number, to: number): boolean {
    this.onDeliver?.();
    if (this.full) return false;
    if (this.#parts.length > 0)
      throw new Error("a delivery arrived between the parts of a revision");
    this.#record(eventsOf(run, from, to));
    return true;
  }

  deliverPart(run: EventRun, totalBytes: number, isLast: boolean): boolean {
    this.onDeliver?.();
    if (this.full) return false;
    this.#parts.push(...eventsOf(run, 0, run.count));
    if (!isLast) return true;
    const bytes = Buffer.concat(this.#parts).length;
    if (totalBytes !== bytes && (Number.isFinite(totalBytes) || bytes <= this.maxMeasuredBytes)) {
      throw new Error(`a revision of ${bytes} bytes was announced as ${totalBytes} bytes`);
    }
    this.#record(this.#parts.splice(0));
    return true;
  }

  #record(events: readonly Buffer[]): void {
    const lines = events.map(describeEvent);
    for (const line of lines) this.events.push(line);
    this.revisionRuns.push(lines.map((line) => Number(line.split(" ")[0])));
  }

  compacted(compactRevision: number): boolean {
    if (this.full) return false;
    this.compactedAt = compactRevision;
    return true;
  }

  caughtUp(): void {
    this.caughtUpCalls++;
  }
}

function eventsOf(run: EventRun, from: number, to: number): Buffer[] {
  return Array.from({ length: to - from }, (_, i) =>
    run.buffer.subarray(run.startOf(from + i), run.startOf(from + i + 1)),
  );
}

/** Formats one event of a run, which is encoded as a tag, a length and an mvccpb.Event. */
function describeEvent(field: Buffer): string {
  let at = 1;
  while ((field[at] as number) >= 0x80) at++;
  const event = Event.decode(field.subarray(at + 1));
  const kv = event.kv as KeyValue;
  const was =
    event.prevKv === undefined ? "" : ` was ${Buffer.from(event.prevKv.value).toString()}`;
  const key = Buffer.from(kv.key).toString();
  if (event.type === 1) return `${kv.modRevision} delete ${key}${was}`;
  return `${kv.modRevision} put ${key}=${Buffer.from(kv.value).toString()}${was}`;
}

/** Flushes and catches up until there is nothing left to do. */
export function runHub(hub: WatchHub): void {
  hub.flush();
  while (hub.catchUp()) hub.flush();
}
