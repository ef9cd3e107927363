// Costly jobs that strangers may ask for (comparing passwords, verifying signatures): a few at a time, one sender's
// after the other's, so that a flood delays the sender of the flood and nobody else for longer than one job.
// At the bound of one sender the job is refused; at the bound of all, the newest job of whoever has most waits no more.

import { hostOf } from "../../../base/text/address.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { clientOf } from "../limits/client-of.ts";

export interface FairQueueOptions {
  /** Jobs that run at the same time. */
  readonly atOnce: number;
  readonly waitingPerSenderMax: number;
  readonly waitingMax: number;
}

interface Job {
  readonly run: () => Promise<void>;
  readonly refuse: (error: Error) => void;
  readonly isWanted: () => boolean;
}

export class FairQueue {
  readonly #options: FairQueueOptions;
  /** Who waits next comes first. None is empty. */
  readonly #waiting = new Map<string, Job[]>();
  #waitingCount = 0;
  #running = 0;

  constructor(options: FairQueueOptions) {
    this.#options = options;
  }

  get waiting(): number {
    return this.#waitingCount;
  }

  /**
   * Resolves as `job` does, once it had its turn; rejects with "too many requests" at the bound. When its turn comes
   * and `isWanted` says no, nobody waits for it any more: it is refused without having run.
   */
  run<Result>(
    sender: string,
    job: () => Promise<Result>,
    isWanted: () => boolean = () => true,
  ): Promise<Result> {
    return new Promise<Result>((resolve, reject) => {
      const run = () => job().then(resolve, reject);
      this.#add(sender, { run, refuse: reject, isWanted });
      this.#next();
    });
  }

  #add(sender: string, job: Job): void {
    const jobs = this.#waiting.get(sender);
    if ((jobs?.length ?? 0) >= this.#options.waitingPerSenderMax) {
      job.refuse(toStatusError(EtcdErrors.tooManyRequests));
      return;
    }
    if (jobs === undefined) this.#waiting.set(sender, [job]);
    else jobs.push(job);
    this.#waitingCount++;
    if (this.#waitingCount > this.#options.waitingMax) this.#dropNewestOfLongest();
  }

  #next(): void {
    while (this.#running < this.#options.atOnce) {
      const job = this.#take();
      if (job === undefined) return;
      if (!job.isWanted()) {
        job.refuse(toStatusError(EtcdErrors.canceled));
        continue;
      }
      this.#running++;
      job.run().finally(() => {
        this.#running--;
        this.#next();
      });
    }
  }

  #take(): Job | undefined {
    for (const [sender, jobs] of this.#waiting) {
      const job = jobs.shift();
      this.#waitingCount--;
      // Behind all others, if it has more.
      this.#waiting.delete(sender);
      if (jobs.length > 0) this.#waiting.set(sender, jobs);
      return job;
    }
    return undefined;
  }

  #dropNewestOfLongest(): void {
    let longest: { readonly sender: string; readonly jobs: Job[] } | undefined;
    for (const [sender, jobs] of this.#waiting) {
      if (jobs.length > (longest?.jobs.length ?? 0)) longest = { sender, jobs };
    }
    if (longest === undefined) return;
    const dropped = longest.jobs.pop();
    this.#waitingCount--;
    if (longest.jobs.length === 0) this.#waiting.delete(longest.sender);
    dropped?.refuse(toStatusError(EtcdErrors.tooManyRequests));
  }
}

/**
 * Who sends, of an address as connections give it ("1.2.3.4:567", "[a::b]:567"): the port says nothing, and
 * of IPv6 everybody has a whole /64 to choose from.
 */
export function senderOf(address: string): string {
  if (!address.startsWith("[")) return clientOf(address);
  const host = hostOf(address);
  if (/^::ffff:\d+\.\d+\.\d+\.\d+$/i.test(host)) return host.slice(7);
  const [head = "", tail] = host.split("%")[0]!.split("::");
  const groups = head === "" ? [] : head.split(":");
  const after = tail === undefined || tail === "" ? [] : tail.split(":");
  const zeros = tail === undefined ? 0 : Math.max(0, 8 - groups.length - after.length);
  const all = [...groups, ...new Array<string>(zeros).fill("0"), ...after];
  return all.slice(0, 4).join(":");
}
