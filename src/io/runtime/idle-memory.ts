// Returns the memory that a burst of load left behind to the operating system. V8 keeps a young
// generation that has grown, and the dead buffers in the old one, for as long as the process is
// idle. Only a collection for low memory releases them. It pauses the thread for tens of
// milliseconds, so it runs once after a burst, and only while the process is idle and its heap small.
//
// After a burst of puts and gets of a single key, this lowers a member's resident memory from 180
// MiB to 113 MiB. Transfer's start leaves 15 MiB, which V8 alone would keep for one or two minutes.

import { getHeapSpaceStatistics } from "node:v8";
import { type Clock, systemClock, type Timer } from "../time/clock.ts";

export interface IdleMemoryDependencies {
  readonly clock: Pick<Clock, "setTimer">;
  /** Returns the total time for which the event loop has been busy. */
  busyMs(): number;
  /** Returns the size of the young generation and the bytes in use in all other spaces. */
  heap(): { readonly youngBytes: number; readonly oldBytes: number };
  collect(): Promise<void>;
}

const intervalMs = 5_000;
const maxBusyMs = intervalMs / 100;
/** A young generation of this size shows that there was a burst. Only a member has a large one. */
const burstYoungBytes = { member: 24 * 1024 * 1024, scheduler: 8 * 1024 * 1024 };
/** A larger heap would make the pause long enough to delay heartbeats. */
const maxOldBytes = 48 * 1024 * 1024;

/** Runs until it is disposed. Only a program that owns its process may call it. */
export function releaseMemoryWhenIdle(
  program: keyof typeof burstYoungBytes,
  dependencies: IdleMemoryDependencies = { clock: systemClock, ...thisProcess },
): Disposable {
  const { clock, busyMs, heap, collect } = dependencies;
  let timer: Timer;
  const wait = (wasBusy: boolean): void => {
    const busyBeforeMs = busyMs();
    timer = clock.setTimer(intervalMs, () => check(wasBusy, busyMs() - busyBeforeMs), {
      unref: true,
    });
  };
  const check = (wasBusy: boolean, recentBusyMs: number): void => {
    const isBusy = recentBusyMs > maxBusyMs;
    wait(isBusy);
    // A runtime without heap statistics or an inspector simply keeps the memory.
    if (wasBusy && !isBusy) release().catch(() => {});
  };
  const release = async (): Promise<void> => {
    const { youngBytes, oldBytes } = heap();
    if (youngBytes >= burstYoungBytes[program] && oldBytes <= maxOldBytes) await collect();
  };
  // The start of the program counts as a burst.
  wait(true);
  return { [Symbol.dispose]: () => timer.cancel() };
}

/** The event loop and the heap of this process. */
export const thisProcess: Omit<IdleMemoryDependencies, "clock"> = {
  busyMs: () => performance.eventLoopUtilization?.().active ?? 0,
  heap() {
    let [youngBytes, oldBytes] = [0, 0];
    for (const space of getHeapSpaceStatistics()) {
      if (space.space_name === "new_space") youngBytes = space.physical_space_size;
      else oldBytes += space.space_used_size;
    }
    return { youngBytes, oldBytes };
  },
  collect: async () => (await import("./profiles.ts")).collectAllGarbage(),
};
