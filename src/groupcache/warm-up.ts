// Gets entries for this process from those who had them before: when it is new, when a group is, and when a peer leaves. One
// after the other, in the background. It is a favour, not a duty: what fails is left, and loaded when it is asked for.

import { BoundedQueue } from "../base/collections/bounded-queue.ts";
import type { Logger } from "../base/log/logger.ts";
import type { LocalGroup } from "./local-group.ts";
import type { PeerLink } from "./peer-link.ts";

const maxWaiting = 10_000;
/** The least that is worth a call. */
const minBytes = 1_024;

interface Job {
  readonly group: LocalGroup;
  readonly link: PeerLink;
  readonly bytesMax: number;
}

export class WarmUp {
  readonly #log: Logger;
  readonly #waiting = new BoundedQueue<Job>(maxWaiting);
  readonly #abort = new AbortController();
  #isRunning = false;

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Later, and at most `bytesMax` of them. */
  add(group: LocalGroup, link: PeerLink, bytesMax: number): void {
    if (this.#abort.signal.aborted || !this.#waiting.push({ group, link, bytesMax })) return;
    if (!this.#isRunning) void this.#run();
  }

  /** Now, from a peer that leaves. */
  async takeAll(groups: Iterable<LocalGroup>, link: PeerLink): Promise<void> {
    for (const group of groups) await this.#take({ group, link, bytesMax: group.store.freeBytes });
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

  async #take({ group, link, bytesMax }: Job): Promise<void> {
    const limit = Math.min(bytesMax, group.store.freeBytes);
    if (limit < minBytes || this.#abort.signal.aborted) return;
    try {
      const batches = link.takeOver(group, limit, this.#abort.signal)[Symbol.asyncIterator]();
      const first = await batches.next();
      if (first.done) return;
      // Before anything is kept: it would go again as soon as the group's epoch became known.
      group.learnEpoch(first.value.epoch);
      await group.store.takeOver({ [Symbol.asyncIterator]: () => batches });
    } catch (error) {
      this.#log.debug("took over less than there was", { peer: link.address, error });
    }
  }
}
