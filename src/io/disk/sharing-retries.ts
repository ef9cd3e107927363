// Adapts a Disk to Windows' rules for open files. libuv lets others read, write, rename and delete
// every file that it opens, but three rules remain:
//
// 1. A rename cannot replace a file that is open.
// 2. A directory cannot be renamed while a file in it is open.
// 3. A file that is deleted while open may keep its name until it is closed. Until then, the name
//    cannot be opened or reused, and the directory cannot be removed.
//
// Portal never depends on one of these operations for a file that it keeps open, and MemoryDisk
// enforces that in tests. What remains are brief readers: another process, a virus scanner or an
// indexer. This wrapper waits for them. It also holds back this process's new readers of a file that
// is being replaced, because overlapping reads could otherwise keep the file open indefinitely.

import { SerialQueue } from "../../base/async/serial-queue.ts";
import type { Clock } from "../time/clock.ts";
import { delay } from "../time/delay.ts";

/** The operations of a Disk that the rules affect. */
interface Operations<Mode, File> {
  open(path: string, mode: Mode): Promise<File>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
}

/** Windows reports missing permissions with the same codes, so such an error is reported late. */
const sharingCodes: ReadonlySet<string | undefined> = new Set(["EPERM", "EBUSY", "ENOTEMPTY"]);
const changeTimeoutMs = 10_000;
const openTimeoutMs = 1_000;
const maxPauseMs = 50;

export function withSharingRetries<Mode, File>(
  disk: Operations<Mode, File>,
  clock: Clock,
): Operations<Mode, File> {
  /** The renames in flight, by target. */
  const renames = new Map<string, { readonly queue: SerialQueue; count: number }>();
  const retry = async <Result>(timeoutMs: number, attempt: () => Promise<Result>) => {
    const deadlineMs = clock.now() + timeoutMs;
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, maxPauseMs)) {
      try {
        return await attempt();
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (!sharingCodes.has(code) || clock.now() >= deadlineMs) throw error;
      }
      await delay(clock, pauseMs);
    }
  };
  return {
    async open(path, mode) {
      // Wait only for the renames that were requested earlier.
      await renames.get(path)?.queue.run(async () => {});
      return retry(openTimeoutMs, () => disk.open(path, mode));
    },
    async rename(from, to) {
      const inFlight = renames.get(to) ?? { queue: new SerialQueue(), count: 0 };
      renames.set(to, inFlight);
      inFlight.count++;
      try {
        await inFlight.queue.run(() => retry(changeTimeoutMs, () => disk.rename(from, to)));
      } finally {
        if (--inFlight.count === 0) renames.delete(to);
      }
    },
    remove: (path) => retry(changeTimeoutMs, () => disk.remove(path)),
  };
}
