// Tests an idle member's disk when a health check asks for it. A disk can only be seen to hang
// during an operation, and an idle member starts none. Probing on a timer would keep the disk of an
// embedded member awake for no reader. If a crash leaves the probe's file behind, the next probe
// removes it.

import { join } from "node:path";
import type { Disk } from "../../../io/disk/disk.ts";
import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import { withFile } from "../../../io/disk/with-file.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { settlesWithin } from "../../../io/time/delay.ts";

export interface DiskProbeDependencies {
  readonly clock: Clock;
  /** A disk that `diskMonitor` watches. */
  readonly disk: Disk;
  readonly diskMonitor: DiskMonitor;
}

/** A durable write or a probe makes another probe unnecessary for this long. */
const freshMs = 1000;
const pollMs = 100;
/** The monitor needs up to this much longer than its threshold to notice a hung disk. */
const marginMs = 400;
const content = new Uint8Array(1);

export class DiskProbe {
  readonly #paths: readonly string[];
  readonly #dependencies: DiskProbeDependencies;
  #writing: Promise<unknown> | undefined;
  #waiting: Promise<void> | undefined;
  #probedMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  /** `folders` holds one directory on each of the member's disks. */
  constructor(folders: readonly string[], dependencies: DiskProbeDependencies) {
    this.#paths = folders.map((folder) => join(folder, "probe.tmp"));
    this.#dependencies = dependencies;
  }

  /**
   * Resolves when the monitor's state is current: the disk has just made a write durable, or it is
   * known to be slow or hung. Never rejects.
   */
  async run(): Promise<void> {
    const { clock, diskMonitor } = this.#dependencies;
    const isFresh = clock.now() - Math.max(diskMonitor.syncedMs, this.#probedMs) < freshMs;
    if (!this.#writing && !isFresh && !this.#isClosed && diskMonitor.state === "well") {
      this.#writing = Promise.all(this.#paths.map((path) => this.#write(path))).then(() => {
        this.#writing = undefined;
        this.#probedMs = clock.now();
      });
      this.#waiting = this.#untilDoneOrHung(this.#writing);
    }
    await this.#waiting;
  }

  /** Waits for a running probe. No file is written after this resolves. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writing;
  }

  async #untilDoneOrHung(writing: Promise<unknown>): Promise<void> {
    const { clock, diskMonitor } = this.#dependencies;
    const endMs = clock.now() + 2 * diskMonitor.slowMs + marginMs;
    while (diskMonitor.state !== "hung" && clock.now() < endMs) {
      if (await settlesWithin(clock, pollMs, writing)) return;
    }
  }

  /** A disk that fails the probe has responded. The code that needs the disk reports such errors. */
  async #write(path: string): Promise<void> {
    const { disk } = this.#dependencies;
    await withFile(disk, path, "create-exclusive-durable", (file) =>
      file.write(content, 0, content.length, 0),
    ).catch(() => {});
    await disk.remove(path).catch(() => {});
  }
}
