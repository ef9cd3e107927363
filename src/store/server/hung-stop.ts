// Bounds the time for which a hung disk can delay a member's exit. A clean shutdown flushes the
// database and closes files, so it would wait for as long as the disk hangs.

import type { Logger } from "../../base/log/logger.ts";
import type { DiskMonitor } from "../../io/disk/disk-monitor.ts";
import type { Clock } from "../../io/time/clock.ts";

/** Long enough to hand over leadership, and within the 10 s that `docker stop` waits. */
const graceMs = 5000;
const checkMs = 250;

/**
 * Call this when the shutdown begins. Resolves, after logging why, if the disk is hung once the
 * grace period is over. A shutdown that is slow for any other reason is not cut short.
 */
export function giveUpOnHungDisk(
  monitor: () => Pick<DiskMonitor, "state" | "problem"> | undefined,
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      if (monitor()?.state !== "hung") {
        clock.setTimer(checkMs, check, { unref: true });
        return;
      }
      log.fatal("exiting without a clean shutdown", {
        error: monitor()?.problem,
        hint: "no acknowledged write is lost; the process may remain listed until the disk responds",
      });
      resolve();
    };
    clock.setTimer(graceMs, check, { unref: true });
  });
}
