// Collects dead buffers sooner than V8 does. A large value passes through several buffers but
// allocates little on the heap, so V8 lets 64 MiB of them accumulate and then collects the whole heap.
// Most of them are young, and a scavenge frees those in about a millisecond. Memtables outlive
// scavenges and need a full collection. glibc keeps the freed memory until it is trimmed.
//
// Trimming during a burst, or a low mmap threshold, would cost a page fault for every 4 KiB written.
//
// A full collection stops the thread for about 10 ms, however little it frees, and competes for the
// CPU for longer. A lightly loaded member has to run it rarely, or it would determine the p99 latency.

import { repeat } from "../../base/async/repeat.ts";
import { bufferGrowth } from "../../base/buffer-growth.ts";
import type { Clock } from "../time/clock.ts";
import { type ProcessHeap, processHeap } from "./process-heap.ts";

const mebibyte = 1024 * 1024;
const intervalMs = 1000;
/** New buffers of this size within one interval are a burst, if they outweigh the new objects. */
const burstBytes = 6 * mebibyte;
/** New buffers per full collection. This exceeds V8's 64 MiB, to offset the cost of the scavenges. */
const cycleBytes = 72 * mebibyte;
/** The cost of a full collection grows with the heap, so the garbage must be this share of it. */
const minGarbageShare = 0.2;
const maxGarbageShare = 0.8;
/** Under a light load, this much garbage may accumulate, unless the heap's limit is small. */
const quietGarbageBytes = 32 * mebibyte;
/** A trim, and a full collection for less than the maximum share, happen at most this often. */
const tidyIntervalMs = 10_000;
/** V8 scavenges often enough in a process that is busy for this much of an interval. */
const maxBusyMs = intervalMs / 7;
/** A busy process would fault the trimmed pages in again, so it waits longer unless it had a burst. */
const busyTidyMs = 60_000;

/** Runs until it is disposed. Only a program that owns its process may call it. */
export function paceCollections(
  clock: Clock,
  heap: ProcessHeap = processHeap(),
  jitter: number = Math.random(),
): Disposable {
  let [survivingBytes, allocatedBytes, liveBytes, tidiedMs] = [0, 0, Infinity, -Infinity];
  const toleratedBytes = Math.min(quietGarbageBytes, heap.limitBytes / 16);
  let [youngBytes, scavengedMs, busyMs] = [0, clock.now(), heap.busyMs()];
  let [isBurst, hadBurst, isTrimDue] = [false, false, false];
  /** Returns the possible garbage that remains, as a share of the old generation. */
  const collectYoung = (): number => {
    heap.collectYoung();
    const { old, buffers } = heap.usedBytes();
    [survivingBytes, youngBytes, scavengedMs] = [buffers, 0, clock.now()];
    liveBytes = Math.min(liveBytes, old + buffers);
    return (old + buffers - liveBytes) / old;
  };
  const isTolerable = (share: number) => share * heap.usedBytes().old < toleratedBytes;
  const collectAll = async (): Promise<void> => {
    allocatedBytes = 0;
    await heap.collectAll().catch(() => {}); // V8 still collects by its own rules.
    liveBytes = Infinity;
  };
  const check = (): void => {
    const { young, buffers } = heap.usedBytes();
    // V8 has scavenged a large young generation, so the remaining buffers are not new.
    if (young < youngBytes && youngBytes > burstBytes) survivingBytes = buffers;
    youngBytes = young;
    survivingBytes = Math.min(survivingBytes, buffers);
    if (buffers - survivingBytes < Math.max(burstBytes, young)) return;
    allocatedBytes += buffers - survivingBytes;
    // A light load gets here too, because its buffers slowly pile up in the old generation.
    const isSudden = clock.now() - scavengedMs <= intervalMs;
    if (isSudden) isBurst = hadBurst = true;
    const share = collectYoung();
    const isDue = isSudden ? allocatedBytes >= cycleBytes : !isTolerable(share);
    if (share > minGarbageShare && isDue) void collectAll();
  };
  // The buffers of the current batch would survive a scavenge, so the check waits for its end.
  const onGrowth = (): void => queueMicrotask(check);
  const tidy = (isBusy: boolean): void => {
    if (isTrimDue) heap.trim();
    isTrimDue = false;
    if (!hadBurst && heap.usedBytes().young < mebibyte) return;
    const isDue = clock.now() - tidiedMs >= (isBusy && !hadBurst ? busyTidyMs : tidyIntervalMs);
    if (isBusy && !isDue) return;
    // The memtables that were live throughout a burst are dead now.
    if (hadBurst && isDue) liveBytes = Math.min(liveBytes, heap.usedBytes().old);
    const share = collectYoung();
    const garbage = !hadBurst && !isBusy && isTolerable(share) ? 0 : share;
    isTrimDue = isDue && (hadBurst || garbage > minGarbageShare);
    if (isTrimDue) [tidiedMs, hadBurst] = [clock.now(), false];
    if (garbage > (isTrimDue ? minGarbageShare : maxGarbageShare)) void collectAll();
  };
  // Members often start together. Without jitter, a whole quorum would pause at the same moment.
  const timer = repeat(clock, intervalMs * (1 - jitter / 4), () => {
    const isBusy = heap.busyMs() - busyMs > maxBusyMs;
    busyMs = heap.busyMs();
    if (!isBurst) tidy(isBusy);
    isBurst = false;
  });
  bufferGrowth.subscribe(onGrowth);
  return {
    [Symbol.dispose]() {
      timer.cancel();
      bufferGrowth.unsubscribe(onGrowth);
    },
  };
}
