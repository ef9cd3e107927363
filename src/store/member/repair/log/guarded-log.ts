// A WAL together with the files that guard it. It keeps the vote record up to date, stores a leader's
// absences, and ends a doubt once a later entry is durable. An ordinary append waits for none of them.

import type { Disk } from "../../../../io/disk/disk.ts";
import type { Clock, Timer } from "../../../../io/time/clock.ts";
import type { Absences } from "../../../raft/doubt/absences.ts";
import type { LogDoubt } from "../../../raft/doubt/doubt.ts";
import type { Entry, HardState } from "../../../raft/types.ts";
import type { WalMetadata, WalSnapshot } from "../../../wal/format.ts";
import type { Wal, WalExtent } from "../../../wal/wal.ts";
import type { Log, LogReader } from "../../log/log.ts";
import {
  creationTime,
  refreshVoteRecord,
  type VoteRecord,
  writeVoteRecord,
} from "../../log/vote-record.ts";
import { writeAbsences } from "./absence-files.ts";
import { removeDoubt } from "./doubt-marker.ts";

export interface GuardedLogOptions {
  readonly folder: string;
  readonly metadata: WalMetadata;
  readonly hardState: HardState | undefined;
  readonly doubt?: LogDoubt | undefined;
}

export interface GuardedLogDependencies {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly wal: Wal;
  onDoubtEnded?(): void;
}

const refreshIntervalMs = 250;

export class GuardedLog implements Log {
  readonly #options: GuardedLogOptions;
  readonly #dependencies: GuardedLogDependencies;
  readonly #wal: Wal;
  #doubt: LogDoubt | undefined;
  /** The term and vote that the record holds once `#recording` has resolved. */
  #state: Pick<HardState, "term" | "vote">;
  /** The latest commit index that the WAL has accepted. */
  #commit = 0;
  #recording = Promise.resolve();
  /** The last record that was written. `createdAt` is undefined if that has failed. */
  #durable: { readonly record: VoteRecord; readonly createdAt: number | undefined } | undefined;
  #refreshAtMs: number;
  /** Set while an append has yet to be noted in the record. */
  #refreshTimer: Timer | undefined;
  #storingAbsences = Promise.resolve(true);
  #isClosed = false;

  constructor(options: GuardedLogOptions, dependencies: GuardedLogDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wal = dependencies.wal;
    this.#doubt = options.doubt;
    this.#state = options.hardState ?? { term: 0, vote: 0n };
    this.#refreshAtMs = dependencies.clock.now() + refreshIntervalMs;
  }

  append(
    entries: readonly Entry[],
    hardState: HardState | undefined,
    mustSync: boolean,
  ): Promise<void> {
    const written = this.#wal.append(entries, hardState, mustSync);
    // A deferred commit index, which follows most writes, changes no file.
    if (hardState && entries.length === 0 && !mustSync && !this.#isNewVote(hardState)) {
      this.#commit = hardState.commit;
      return written;
    }
    return this.#guard(written, hardState, entries.at(-1)?.term ?? 0);
  }

  appendAtomically(entries: readonly Entry[], hardState: HardState): Promise<void> {
    return this.#guard(this.#wal.appendAtomically(entries, hardState), hardState, 0);
  }

  saveSnapshot(snapshot: WalSnapshot): Promise<void> {
    return this.#guard(this.#wal.saveSnapshot(snapshot), undefined, snapshot.term);
  }

  storeAbsences(absences: Absences): Promise<boolean> {
    const written = writeAbsences(this.#dependencies.disk, this.#options.folder, absences);
    this.#storingAbsences = written.then(() => true).catch(() => false);
    return this.#storingAbsences;
  }

  release(index: number): Promise<void> {
    return this.#wal.release(index);
  }

  bytesAfter(index: number): number {
    return this.#wal.bytesAfter(index);
  }

  extentsFrom(index: number): WalExtent[] {
    return this.#wal.extentsFrom(index);
  }

  openReader(): LogReader {
    return this.#wal.openReader();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#refreshTimer?.cancel();
    await this.#storingAbsences;
    await this.#wal.close();
    if (this.#refreshTimer) this.#refresh();
    this.#refreshTimer = undefined;
    await this.#recording.catch(() => {}); // The write that needed the record receives the error.
  }

  /** Brings the vote record up to date. */
  record(): Promise<void> {
    const { folder, metadata } = this.#options;
    const { disk } = this.#dependencies;
    this.#recording = this.#recording.then(async () => {
      const { sequence } = this.#wal.lastSegment;
      const { path, bytes: segmentBytes = 0 } = this.#tail();
      const segmentCreatedAt = await creationTime(disk, path);
      const record = {
        ...metadata,
        ...this.#state,
        sequence,
        segmentCreatedAt,
        segmentBytes,
        commit: this.#commit,
      };
      this.#durable = { record, createdAt: await writeVoteRecord(disk, folder, record) };
    });
    return this.#recording;
  }

  /** The last appends before a pause must be noted too, or their loss would look like a torn write. */
  #scheduleRefresh(): void {
    if (this.#refreshTimer || this.#isClosed) return;
    const { clock } = this.#dependencies;
    const waitMs = Math.min(this.#refreshAtMs - clock.now(), refreshIntervalMs);
    if (waitMs <= 0) return this.#refresh();
    const onTimer = () => {
      this.#refreshTimer = undefined;
      this.#scheduleRefresh();
    };
    this.#refreshTimer = clock.setTimer(waitMs, onTimer, { unref: true });
  }

  /** Notes the log's length in the background, so that a start can tell if the log has shrunk. */
  #refresh(): void {
    const { disk, clock } = this.#dependencies;
    this.#refreshAtMs = Number.POSITIVE_INFINITY;
    const recorded = this.#durable?.createdAt === undefined ? this.record() : this.#recording;
    this.#recording = recorded.then(async () => {
      const { record, createdAt } = this.#durable ?? {};
      if (record?.sequence === this.#wal.lastSegment.sequence && createdAt !== undefined) {
        const segmentBytes = this.#tail().bytes ?? 0;
        await refreshVoteRecord(
          disk,
          this.#options.folder,
          { ...record, segmentBytes, commit: this.#commit },
          createdAt,
        );
      }
      this.#refreshAtMs = clock.now() + refreshIntervalMs;
    });
    this.#recording.catch(() => {}); // The next write that needs the record receives the error.
  }

  #isNewVote(state: HardState | undefined): boolean {
    return (
      state !== undefined && (state.term !== this.#state.term || state.vote !== this.#state.vote)
    );
  }

  #tail(): WalExtent {
    return this.#wal.extentsFrom(Number.POSITIVE_INFINITY)[0] as WalExtent;
  }

  async #guard(
    written: Promise<void>,
    state: HardState | undefined,
    lastTerm: number,
  ): Promise<void> {
    if (state && this.#isNewVote(state)) {
      this.#state = state;
      // Both are written at once, so that an election takes no longer.
      const recorded = this.record();
      await Promise.allSettled([written, recorded]);
      await written.then(() => recorded);
    } else await written;
    if (state) this.#commit = state.commit;
    if (this.#wal.lastSegment.sequence !== this.#durable?.record.sequence) await this.record();
    else if (lastTerm > 0) this.#scheduleRefresh();
    if (this.#doubt?.term === undefined || lastTerm <= this.#doubt.term) return;
    this.#doubt = undefined;
    // A marker that stays only makes the next start cautious.
    await removeDoubt(this.#dependencies.disk, this.#options.folder).catch(() => {});
    this.#dependencies.onDoubtEnded?.();
  }
}
