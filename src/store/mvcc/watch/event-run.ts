// A run of consecutive events, encoded as a WatchResponse carries them. Each event is encoded once
// into one buffer, which is then copied into the response of every watcher that receives it.
//
// Invariant: revisions never decrease from one event to the next.

import { bufferGrowth } from "../../../base/buffer-growth.ts";
import { varintSize, writeVarint } from "../../../base/encoding/varint.ts";
import type { WatchableEvent } from "./watch-event.ts";

/**
 * Initial size of a run's buffer. It is small because one delete may create a run for each of
 * 100,000 groups.
 */
const minBufferBytes = 64;
/** A buffer that has grown beyond this size is released on reset instead of being reused. */
const maxReusedBufferBytes = 64 * 1024;
const maxExpectedBytes = 2 * maxReusedBufferBytes;
const maxIdleRuns = 64;

const eventsTag = 0x5a; // WatchResponse.events = 11
const kvTag = 0x12; // Event.kv = 2
const prevKvTag = 0x1a; // Event.prev_kv = 3

export class EventRun {
  /** Event i, including its tag and length, is at buffer[startOf(i), ends[i]). */
  buffer: Buffer = Buffer.allocUnsafe(minBufferBytes);
  readonly ends: number[] = [];
  readonly revisions: number[] = [];
  /** The sub-revision of the first event of the last revision. */
  firstSubOfLast = 0;
  /** The size at the last reset. Under a steady load, the next run is about as large. */
  #previousBytes = 0;

  get count(): number {
    return this.ends.length;
  }

  get sizeBytes(): number {
    return this.ends.length === 0 ? 0 : (this.ends[this.ends.length - 1] as number);
  }

  /**
   * Whether the buffer is too large to be reused. It is then never written after delivery, so sinks
   * may keep it instead of copying.
   */
  get isLarge(): boolean {
    return this.buffer.length > maxReusedBufferBytes;
  }

  get lastRevision(): number {
    return this.revisions.length === 0 ? 0 : (this.revisions[this.revisions.length - 1] as number);
  }

  /** Returns the offset of event `index`. For `count`, returns the end of the last event. */
  startOf(index: number): number {
    return index === 0 ? 0 : (this.ends[index - 1] as number);
  }

  /** Returns the index of the first event at or after `revision`, or `count` if there is none. */
  indexOf(revision: number): number {
    let low = 0;
    let high = this.revisions.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.revisions[middle] as number) < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  append(event: WatchableEvent, revision: number, prevKv: Uint8Array | undefined): void {
    const kv = event.kv;
    let bodySize = 1 + varintSize(kv.length) + kv.length;
    if (event.type !== 0) bodySize += 2;
    if (prevKv !== undefined) bodySize += 1 + varintSize(prevKv.length) + prevKv.length;
    let at = this.sizeBytes;
    this.#reserve(at + 1 + varintSize(bodySize) + bodySize);
    const buffer = this.buffer;
    buffer[at++] = eventsTag;
    at = writeVarint(buffer, at, bodySize);
    if (event.type !== 0) {
      buffer[at++] = 0x08;
      buffer[at++] = event.type;
    }
    buffer[at++] = kvTag;
    at = writeVarint(buffer, at, kv.length);
    buffer.set(kv, at);
    at += kv.length;
    if (prevKv !== undefined) {
      buffer[at++] = prevKvTag;
      at = writeVarint(buffer, at, prevKv.length);
      buffer.set(prevKv, at);
      at += prevKv.length;
    }
    if (revision !== this.lastRevision) this.firstSubOfLast = event.sub;
    this.ends.push(at);
    this.revisions.push(revision);
  }

  /** Removes the events of `revision` and later. */
  truncate(revision: number): void {
    this.ends.length = this.revisions.length = this.indexOf(revision);
  }

  reset(): void {
    this.#previousBytes = this.sizeBytes;
    this.ends.length = 0;
    this.revisions.length = 0;
    if (this.isLarge) {
      this.buffer = Buffer.allocUnsafe(minBufferBytes);
    }
  }

  #reserve(size: number): void {
    if (size <= this.buffer.length) return;
    // Growing in one step avoids copying a large run several times.
    const expectedBytes = Math.min(maxExpectedBytes, this.#previousBytes + size);
    const grown = Buffer.allocUnsafe(Math.max(size, this.buffer.length * 2, expectedBytes));
    this.buffer.copy(grown, 0, 0, this.sizeBytes);
    this.buffer = grown;
    if (size > maxExpectedBytes) bufferGrowth.publish(undefined);
  }
}

/** Keeps a few runs for reuse. */
export class RunPool {
  readonly #idle: EventRun[] = [];

  take(): EventRun {
    return this.#idle.pop() ?? new EventRun();
  }

  release(run: EventRun): void {
    run.reset();
    if (this.#idle.length < maxIdleRuns) this.#idle.push(run);
  }
}
