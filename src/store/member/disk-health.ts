// What is wrong with this member's disk just now: kept for those who ask, and told to the member's log when it begins,
// now and then while it lasts, and when it is over. It is the member's own knowledge and never proposed: a full log
// could not take it, and the cluster's NOSPACE alarm would stop the writes of members that have room.

import type { Logger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";
import type { Clock } from "../../io/time/clock.ts";
import { WalFullError, type WalRefusedError } from "../wal/errors.ts";

/** Longer than the log's writer waits between tries: while it fails by itself, no probe is needed. */
const probeMs = 1000;
const reminderMs = 60_000;
/** A leader offers a snapshot again within seconds. When none has failed for so long, none is needed any more. */
const snapshotQuietMs = 60_000;

const makeRoom = "make room on that disk; nothing is lost, and the member goes on by itself";
const troubles = {
  logFull: { text: "the disk is full: no space left for the log", hint: makeRoom },
  databaseFull: { text: "the disk is full: no space left for the database", hint: makeRoom },
  snapshotFull: { text: "the disk is full: no space left for a snapshot", hint: makeRoom },
  noDescriptors: {
    text: "too many open files: the log can not begin its next file",
    hint: "raise the limit (ulimit -n, LimitNOFILE); writes wait until a descriptor is free",
  },
  flushFailed: {
    text: "the database can not be written",
    hint: "look at the disk; the log keeps all changes, and the flush is tried again",
  },
} as const;

type Trouble = keyof typeof troubles;
type Place = "log" | "database" | "snapshot";

export class DiskTroubles {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #toldMs = new Map<Trouble, number>();
  /** Where a trouble was told, and its end not yet. */
  readonly #told = new Set<Place>();
  #logRefusal: WalRefusedError | undefined;
  #probeAtMs = 0;
  #flushTrouble: Trouble | undefined;
  #snapshotRefusedMs: number | undefined;

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger.named("node/disk");
  }

  /** In words for clients, so without paths; undefined while there is room. */
  get fullDisk(): string | undefined {
    if (this.#logRefusal instanceof WalFullError) return troubles.logFull.text;
    if (this.isDatabaseFull) return troubles.databaseFull.text;
    return this.#snapshotRefusedMs === undefined ? undefined : troubles.snapshotFull.text;
  }

  /** The last flush found no space. */
  get isDatabaseFull(): boolean {
    return this.#flushTrouble === "databaseFull";
  }

  get hasFlushFailed(): boolean {
    return this.#flushTrouble !== undefined;
  }

  onLogRefused(error: WalRefusedError): void {
    this.#logRefusal = error;
    this.#probeAtMs = this.#clock.now() + probeMs;
    this.#tell("log", error instanceof WalFullError ? "logFull" : "noDescriptors", error);
  }

  onFlushFailed(error: unknown): void {
    this.#flushTrouble = lacksSpace(error) ? "databaseFull" : "flushFailed";
    this.#tell("database", this.#flushTrouble, error);
  }

  onFlushed(): void {
    this.#flushTrouble = undefined;
    this.#tellEnd("database");
  }

  /** The leader's snapshot could not be saved, or no database be built from it. */
  onSnapshotFailed(error: unknown): void {
    if (!lacksSpace(error) && !lacksSpace((error as Error | undefined)?.cause)) return;
    this.#snapshotRefusedMs = this.#clock.now();
    this.#tell("snapshot", "snapshotFull", error);
  }

  onSnapshotSaved(): void {
    this.#snapshotRefusedMs = undefined;
    this.#tellEnd("snapshot");
  }

  tick(): void {
    const refusedMs = this.#snapshotRefusedMs;
    if (refusedMs !== undefined && this.#clock.now() - refusedMs >= snapshotQuietMs) {
      this.#snapshotRefusedMs = undefined;
    }
    this.#probeLog();
  }

  /** Looks whether the log's trouble is over. A write that works is no sign: it may go where zeros were laid ahead. */
  #probeLog(): void {
    const refusal = this.#logRefusal;
    if (refusal === undefined || this.#clock.now() < this.#probeAtMs) return;
    this.#probeAtMs = this.#clock.now() + probeMs;
    void refusal.hasPassed().then((hasPassed) => {
      if (!hasPassed || this.#logRefusal !== refusal) return;
      this.#logRefusal = undefined;
      this.#tellEnd("log");
    });
  }

  #tell(place: Place, trouble: Trouble, error: unknown): void {
    const nowMs = this.#clock.now();
    if (nowMs - (this.#toldMs.get(trouble) ?? Number.NEGATIVE_INFINITY) < reminderMs) return;
    this.#toldMs.set(trouble, nowMs);
    this.#told.add(place);
    const { text, hint } = troubles[trouble];
    this.#logger.error(text, { error, hint });
  }

  /** A warning, so that whoever saw the beginning sees the end. */
  #tellEnd(place: Place): void {
    if (this.#told.delete(place)) this.#logger.warn(`the ${place} can be written again`);
  }
}

function lacksSpace(error: unknown): boolean {
  const isExhausted = error instanceof StatusError && error.code === Status.RESOURCE_EXHAUSTED;
  return isExhausted || isNoSpace(error);
}
