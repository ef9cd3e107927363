// Copies the last lines of each log into the store. These records locate the log of an instance
// that is gone, and remain readable if this machine is lost.
//
// Every copy stays in the store's history until compaction, so writes are rate-limited. Nothing
// else depends on them, and failed writes are retried.

import { join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { Timer } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import { repeat } from "../../../io/time/repeat.ts";
import { keys } from "../../shared/model/keys.ts";
import type { TailRecord } from "../../shared/model/records.ts";
import { CommitFence } from "../../shared/store/commit-fence.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import type { Instance, LogTail } from "../instance/types.ts";

export interface LogTailsDependencies extends StoreDependencies {
  readonly disk: Disk;
  readonly folder: { readonly path: string };
}

type Slot = Pick<TailRecord, "worker" | "slot">;
type Source = Pick<Instance, "readTail">;

const pollMs = 2_000;
/** Number of logs read in one poll. The logs take turns. */
const logsPerPoll = 10;
const leaseMs = 7 * 86_400_000;
const renewMs = 3_600_000;
/** Longest time that stopping an instance or the agent waits for the store. */
const flushTimeoutMs = 2_000;
const tailsPerCommit = 25;
/** Maximum number of tails queued while writes fail. Further tails are dropped. */
const maxUnwritten = 2_000;
/** Token bucket that allows 8.6 MB a day. Running and finished instances each have their own. */
const budget = { bytesPerMs: 0.1, maxBytes: 512 * 1024 } as const;

export class LogTails {
  readonly #agent: string;
  readonly #fence: CommitFence;
  readonly #dependencies: LogTailsDependencies;
  /** Logs of running instances by key, in round-robin order. */
  readonly #followed = new Map<
    string,
    { readonly slot: Slot; readonly source: Source; copied?: string }
  >();
  /** Pending writes by key. An undefined value is a deletion. */
  readonly #unwritten = new Map<string, string | undefined>();
  readonly #bytesLeft = { running: budget.maxBytes, ended: budget.maxBytes };
  #lease: bigint | undefined;
  #renewAtMs = 0;
  readonly #writes = new SerialQueue();
  #isFailing = false;
  readonly #timer: Timer;

  constructor(agent: string, dependencies: LogTailsDependencies) {
    this.#agent = agent;
    this.#dependencies = dependencies;
    this.#fence = new CommitFence(dependencies.store);
    this.#timer = repeat(dependencies.clock, pollMs, () => this.#poll());
  }

  follow(slot: Slot, source: Source): void {
    this.#followed.set(this.#keyOf(slot), { slot, source });
  }

  /** Queues the final tail of a log. Call `flush` to wait for the write. */
  async finish(slot: Slot, source: Source, end: NonNullable<TailRecord["end"]>): Promise<void> {
    this.#followed.delete(this.#keyOf(slot));
    const tail = await source.readTail();
    if (this.#bytesLeft.ended > 0) this.#bytesLeft.ended -= this.#put(slot, tail, end);
    else this.#put(slot, { lines: [], ...(tail.errorLines && { errorLines: [] }) }, end);
  }

  /** Deletes the tail record of a log whose files have been removed. */
  forget(slot: Slot): void {
    this.#enqueue(this.#keyOf(slot), undefined);
  }

  /** Writes the pending tails, waiting at most `flushTimeoutMs`. Never rejects. */
  async flush(): Promise<void> {
    if (this.#isFailing || this.#unwritten.size === 0) return;
    await waitAtMost(this.#dependencies.clock, flushTimeoutMs, this.#writeSerially());
  }

  close(): Promise<void> {
    this.#timer.cancel();
    return this.flush();
  }

  async #poll(): Promise<void> {
    for (const kind of ["running", "ended"] as const) {
      this.#bytesLeft[kind] = Math.min(
        budget.maxBytes,
        this.#bytesLeft[kind] + pollMs * budget.bytesPerMs,
      );
    }
    for (const [key, followed] of [...this.#followed].slice(0, logsPerPoll)) {
      if (this.#bytesLeft.running <= 0) break;
      const tail = await followed.source.readTail();
      if (this.#followed.get(key) !== followed) continue;
      this.#followed.delete(key);
      this.#followed.set(key, followed);
      const text = [...tail.lines, ...(tail.errorLines ?? [])].join("\n");
      if (text === "" || text === followed.copied) continue;
      followed.copied = text;
      this.#bytesLeft.running -= this.#put(followed.slot, tail);
    }
    await this.#writeSerially();
  }

  /** Queues a tail record and returns its size in bytes. */
  #put({ worker, slot }: Slot, tail: LogTail, end?: TailRecord["end"]): number {
    const at = Math.round(this.#dependencies.clock.wallNow());
    const value = JSON.stringify({
      worker,
      slot,
      agent: this.#agent,
      at,
      ...tail,
      end,
    } satisfies TailRecord);
    this.#enqueue(this.#keyOf({ worker, slot }), value);
    return Buffer.byteLength(value);
  }

  #enqueue(key: string, value: string | undefined): void {
    if (this.#unwritten.size < maxUnwritten || this.#unwritten.has(key))
      this.#unwritten.set(key, value);
  }

  #writeSerially(): Promise<void> {
    return this.#writes.run(() =>
      this.#write().catch((error) => {
        if (!this.#isFailing)
          this.#dependencies.log.debug("cannot copy log tails to the store", { error });
        this.#isFailing = true;
        this.#renewAtMs = 0; // The lease may have expired.
      }),
    );
  }

  async #write(): Promise<void> {
    const { clock } = this.#dependencies;
    if (clock.now() >= this.#renewAtMs) await this.#renewLease();
    while (this.#unwritten.size > 0) {
      const lease = this.#lease ?? (await this.#grantLease());
      const batch = [...this.#unwritten].slice(0, tailsPerCommit);
      await this.#fence.commit(
        [],
        batch.map(([key, value]) =>
          value === undefined ? { delete: key } : { put: key, value, lease },
        ),
      );
      for (const [key, value] of batch)
        if (this.#unwritten.get(key) === value) this.#unwritten.delete(key);
    }
    this.#isFailing = false;
  }

  /** Renews the tails' lease, which an earlier agent in this directory may have created. */
  async #renewLease(): Promise<void> {
    const { store, disk, clock } = this.#dependencies;
    const saved = (await readTextFile(disk, this.#leaseFile)) ?? "";
    const id = this.#lease ?? (/^[0-9a-f]{1,16}$/.test(saved) ? BigInt(`0x${saved}`) : undefined);
    const lease = id === undefined ? undefined : await store.resumeLease(id);
    lease?.release();
    this.#lease = lease?.id;
    this.#renewAtMs = clock.now() + renewMs;
  }

  async #grantLease(): Promise<bigint> {
    const lease = await this.#dependencies.store.grantLease(leaseMs);
    lease.release();
    this.#lease = lease.id;
    await writeTextFile(this.#dependencies.disk, this.#leaseFile, lease.id.toString(16));
    return lease.id;
  }

  get #leaseFile(): string {
    return join(this.#dependencies.folder.path, "tails-lease");
  }

  #keyOf({ worker, slot }: Slot): string {
    return keys.tail(worker, slot, this.#agent);
  }
}
