// Warms the cache with entries from their previous owners when this process starts, a group is
// created or a peer leaves.
//
// Transfers run one at a time in the background and are best effort. An entry that is not
// transferred is loaded on demand.

import { BoundedQueue } from "../../base/collections/bounded-queue.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { LocalGroup } from "../local-group.ts";
import type { PeerLink } from "./peer-link.ts";

const maxWaiting = 10_000;
/** Minimum free space that justifies a transfer. */
const minBytes = 1_024;

interface Job {
  readonly group: LocalGroup;
  readonly link: PeerLink;
  readonly maxBytes: number;
}

export class WarmUp {
  readonly #log: Logger;
  readonly #waiting = new BoundedQueue<Job>(maxWaiting);
  readonly #abort = new AbortController();
  #isRunning = false;

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Queues a background transfer with a size limit. */
  add(group: LocalGroup, link: PeerLink, maxBytes: number): void {
    if (this.#abort.signal.aborted || !this.#waiting.push({ group, link, maxBytes })) return;
    if (!this.#isRunning) void this.#run();
  }

  /** Immediately takes over the entries of a peer that is leaving. */
  async takeAll(groups: Iterable<LocalGroup>, link: PeerLink): Promise<void> {
    for (const group of groups) await this.#take({ group, link, maxBytes: group.store.freeBytes });
  }

  close(): void {
    this.#abort.abort();
    this.#waiting.clear();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    for (let job = this.#waiting.shift(); job !== undefined; job = this.#waiting.shift()) {
      await this.#take(job);
    }
    this.#isRunning = false;
  }

  async #take({ group, link, maxBytes: bytesMax }: Job): Promise<void> {
    const limit = Math.min(bytesMax, group.store.freeBytes);
    if (limit < minBytes || this.#abort.signal.aborted) return;
    try {
      const batches = link.takeOver(group, limit, this.#abort.signal)[Symbol.asyncIterator]();
      const first = await batches.next();
      if (first.done) return;
      // Apply the epoch before storing anything, because learning a newer epoch clears the group.
      group.learnEpoch(first.value.epoch);
      await group.store.takeOver({ [Symbol.asyncIterator]: () => batches });
    } catch (error) {
      this.#log.debug("could not take over all entries from a peer", { peer: link.address, error });
    }
  }
}
