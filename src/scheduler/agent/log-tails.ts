// Copies the last lines of each log into the store: so the log of an instance that is gone is found, and something of it can
// be read when this machine is lost. Every copy stays in the store's history until that is compacted, so they have a budget.
// Nothing else depends on them: what can not be written is tried again.

import { join } from "node:path";
import type { Logger } from "../../base/log/logger.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import type { Instance, LogTail } from "../instance/types.ts";
import { keys } from "../model/keys.ts";
import type { TailRecord } from "../model/records.ts";
import type { Store } from "../store/store.ts";

export interface LogTailsDependencies {
  readonly store: Store;
  readonly clock: Clock;
  readonly disk: Disk;
  readonly folder: { readonly path: string };
  readonly log: Logger;
}

type Slot = Pick<TailRecord, "worker" | "slot">;
type Source = Pick<Instance, "readTail">;

const lookMs = 2_000;
/** Logs that are read at one look; the others have their turn at the next ones. */
const LOGS_PER_LOOK = 10;
const leaseMs = 7 * 86_400_000;
const renewMs = 3_600_000;
/** The end of an instance, or of the agent, waits so long for the store. */
const patienceMs = 2_000;
const TAILS_PER_COMMIT = 25;
/** While the store takes none; then further ones are left out. */
const maxUnwritten = 2_000;
/** 8.6 MB a day, for instances that run, and as much for those that end. */
const budget = { bytesPerMs: 0.1, bytesMax: 512 * 1024 } as const;

export class LogTails {
  readonly #agent: string;
  readonly #dependencies: LogTailsDependencies;
  /** By key, in the order of their turns. */
  readonly #followed = new Map<
    string,
    { readonly slot: Slot; readonly source: Source; copied?: string }
  >();
  /** By key; undefined is to be deleted. */
  readonly #unwritten = new Map<string, string | undefined>();
  readonly #bytesLeft = { running: budget.bytesMax, ended: budget.bytesMax };
  #lease: bigint | undefined;
  #renewAtMs = 0;
  #writing: Promise<void> = Promise.resolve();
  #isFailing = false;
  #isClosed = false;
  #timer: Timer | undefined;

  constructor(agent: string, dependencies: LogTailsDependencies) {
    this.#agent = agent;
    this.#dependencies = dependencies;
    this.#schedule();
  }

  follow(slot: Slot, source: Source): void {
    this.#followed.set(this.#keyOf(slot), { slot, source });
  }

  /** Nothing more is written to this log. `flush` tells when the store knows. */
  async finish(slot: Slot, source: Source, end: NonNullable<TailRecord["end"]>): Promise<void> {
    this.#followed.delete(this.#keyOf(slot));
    const tail = await source.readTail();
    if (this.#bytesLeft.ended > 0) this.#bytesLeft.ended -= this.#put(slot, tail, end);
    else this.#put(slot, { lines: [], ...(tail.errorLines && { errorLines: [] }) }, end);
  }

  /** Its files are gone. */
  forget(slot: Slot): void {
    this.#note(this.#keyOf(slot), undefined);
  }

  /** Never rejects, and does not wait long. */
  async flush(): Promise<void> {
    if (this.#isFailing || this.#unwritten.size === 0) return;
    await waitAtMost(this.#dependencies.clock, patienceMs, this.#writeInTurn());
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    return this.flush();
  }

  #schedule(): void {
    if (this.#isClosed) return;
    this.#timer = this.#dependencies.clock.setTimer(
      lookMs,
      () => void this.#look().then(() => this.#schedule()),
    );
  }

  async #look(): Promise<void> {
    for (const kind of ["running", "ended"] as const) {
      this.#bytesLeft[kind] = Math.min(
        budget.bytesMax,
        this.#bytesLeft[kind] + lookMs * budget.bytesPerMs,
      );
    }
    for (const [key, followed] of [...this.#followed].slice(0, LOGS_PER_LOOK)) {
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
    await this.#writeInTurn();
  }

  /** Returns its bytes. */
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
    this.#note(this.#keyOf({ worker, slot }), value);
    return Buffer.byteLength(value);
  }

  #note(key: string, value: string | undefined): void {
    if (this.#unwritten.size < maxUnwritten || this.#unwritten.has(key))
      this.#unwritten.set(key, value);
  }

  #writeInTurn(): Promise<void> {
    this.#writing = this.#writing
      .then(() => this.#write())
      .catch((error) => {
        if (!this.#isFailing)
          this.#dependencies.log.debug("cannot copy last lines into the store", { error });
        this.#isFailing = true;
        this.#renewAtMs = 0; // The lease may be gone.
      });
    return this.#writing;
  }

  async #write(): Promise<void> {
    const { store, clock } = this.#dependencies;
    if (clock.now() >= this.#renewAtMs) await this.#renewLease();
    while (this.#unwritten.size > 0) {
      const lease = this.#lease ?? (await this.#grantLease());
      const batch = [...this.#unwritten].slice(0, TAILS_PER_COMMIT);
      await store.commit(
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

  /** Also that of an earlier agent of this folder. */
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
