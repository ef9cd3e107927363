// Writes the Raft core's entries, hard state and snapshots to the WAL, with one write in flight at
// a time. Messages that arrive during a write are combined into the next one (group commit).
//
// If the disk is full, the writer retries until space is available. It never skips or reorders a
// message, because other members may already have those entries. Only a single member may drop the
// unwritten messages instead.

import { type ArmedFailpoint, failpoints } from "../../../base/failpoint.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Message, Snapshot } from "../../raft/message.ts";
import type { Entry, HardState } from "../../raft/types.ts";
import { WalFullError, WalRefusedError } from "../../wal/errors.ts";
import type { Log } from "./log.ts";

export interface LogWriterHandler {
  /** Called when the message's entries, hard state and snapshot are durable. */
  onWritten(message: Message): void;
  /**
   * Called after `onWritten` has run for every message of one write. The write took `ms` and held
   * `bytes` of entries.
   */
  onBatchWritten(ms: number, bytes: number): void;
  /**
   * Records the snapshot and the hard state in the WAL, and switches the member to the snapshot's
   * state.
   */
  installSnapshot(snapshot: Snapshot, hardState: HardState): Promise<void>;
  /**
   * Called when a write fails for lack of space or file descriptors. Returns true if the Raft core
   * has discarded the unwritten entries, or false to retry the write later.
   */
  onRefused(error: WalRefusedError): boolean;
  /** Called when the WAL has failed permanently. */
  onFailed(error: Error): void;
}

const retryMs = 250;

export class LogWriter {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #handler: LogWriterHandler;
  #queued: Message[] = [];
  #writing: readonly Message[] | undefined;
  #startedMs = 0;
  #retry: Timer | undefined;
  #lacksSpace = false;
  #failed = false;
  #activeFailpoints = 0;
  /**
   * Messages whose snapshot is already installed, so that a retry of their batch does not install
   * it again.
   */
  readonly #installed = new WeakSet<Message>();
  /** The hard state that was most recently written. */
  #hardState: HardState;

  constructor(log: Log, hardState: HardState, clock: Clock, handler: LogWriterHandler) {
    this.#log = log;
    this.#hardState = hardState;
    this.#clock = clock;
    this.#handler = handler;
  }

  /** True while a failpoint before or after the save is blocking. */
  get isAtFailpoint(): boolean {
    return this.#activeFailpoints > 0;
  }

  /**
   * Triggers the `raftBeforeSave` failpoint for a Ready that has nothing to write. etcd reaches
   * that failpoint for every Ready.
   */
  reachSave(): void {
    if (failpoints.raftBeforeSave !== undefined)
      void this.#waitAtFailpoint(failpoints.raftBeforeSave);
  }

  /** True while a write is in flight or waiting to be retried. */
  get isBusy(): boolean {
    return this.#writing !== undefined || this.#retry !== undefined;
  }

  /** True while a write is waiting to be retried because the disk is full. */
  get isFull(): boolean {
    return this.#retry !== undefined && this.#lacksSpace;
  }

  /** Clock time at which the current write started, or undefined if the writer is not busy. */
  get busySinceMs(): number | undefined {
    return this.isBusy ? this.#startedMs : undefined;
  }

  get isIdle(): boolean {
    return !this.isBusy && this.#queued.length === 0;
  }

  /**
   * Queues a `storageAppend` message from the Raft core. The result is reported through the
   * handler.
   */
  add(message: Message): void {
    if (this.#failed) return;
    this.#queued.push(message);
    if (!this.isBusy) this.#writeNext();
  }

  /**
   * Drops the queued messages. A write that is in flight may finish, but no further write starts.
   */
  stop(): void {
    this.#failed = true;
    this.#queued = [];
    this.#retry?.cancel();
    this.#retry = undefined;
  }

  async #waitAtFailpoint(point: ArmedFailpoint): Promise<void> {
    this.#activeFailpoints++;
    await point.reach();
    this.#activeFailpoints--;
  }

  #writeNext(): void {
    if (this.#queued.length === 0 || this.#failed) return;
    const batch = this.#queued;
    this.#queued = [];
    this.#writing = batch;
    this.#startedMs = this.#clock.now();
    this.#write(batch)
      .then(
        (bytes) => this.#onWritten(batch, bytes),
        (error: unknown) => this.#onWriteFailed(batch, error),
      )
      .catch((error: unknown) => this.#fail(error as Error));
  }

  /** Writes one batch and returns the size of its entries in bytes. */
  async #write(batch: readonly Message[]): Promise<number> {
    if (failpoints.raftBeforeSave !== undefined)
      await this.#waitAtFailpoint(failpoints.raftBeforeSave);
    const snapshotAt = batch.findLastIndex(hasSnapshot);
    // Without a snapshot, the append starts synchronously. The disk then writes this batch while
    // the loop applies the previous one.
    if (snapshotAt >= 0) await this.#install(batch, snapshotAt);
    const bytes = await this.#append(batch, Math.max(0, snapshotAt));
    if (failpoints.raftAfterSave !== undefined)
      await this.#waitAtFailpoint(failpoints.raftAfterSave);
    return bytes;
  }

  /**
   * Installs the last snapshot of a batch. A batch that was delayed by a full disk can hold
   * several. The last one supersedes everything before it, and the files of the others may already
   * be deleted.
   */
  async #install(batch: readonly Message[], at: number): Promise<void> {
    const message = batch[at] as Message;
    if (message.snapshot === undefined || this.#installed.has(message)) return;
    const hardState = batch.slice(0, at + 1).reduce(laterHardState, this.#hardState);
    await this.#handler.installSnapshot(message.snapshot, hardState);
    this.#hardState = hardState;
    this.#installed.add(message);
  }

  async #append(batch: readonly Message[], start: number): Promise<number> {
    const before = this.#hardState;
    let hardState: HardState | undefined;
    let bytes = 0;
    let entries: readonly Entry[] = [];
    for (let i = start; i < batch.length; i++) {
      const message = batch[i] as Message;
      if (message.entries.length > 0) {
        entries = entries.length === 0 ? message.entries : entries.concat(message.entries);
        for (const entry of message.entries) bytes += entry.data.length;
      }
      hardState = hardStateOf(message) ?? hardState;
    }
    if (entries.length === 0 && hardState === undefined) return 0;
    // Without entries, only a change of term or vote needs a sync. The commit index can be
    // recovered and may be written later.
    const hasNewTermOrVote =
      hardState !== undefined && (hardState.term !== before.term || hardState.vote !== before.vote);
    await this.#log.append(entries, hardState, hasNewTermOrVote || entries.length > 0);
    if (hardState !== undefined) this.#hardState = hardState;
    return bytes;
  }

  #onWritten(batch: readonly Message[], bytes: number): void {
    this.#writing = undefined;
    if (this.#failed) return;
    for (const message of batch) this.#handler.onWritten(message);
    this.#handler.onBatchWritten(this.#clock.now() - this.#startedMs, bytes);
    if (!this.isBusy) this.#writeNext();
  }

  #fail(error: Error): void {
    this.stop();
    this.#handler.onFailed(error);
  }

  #onWriteFailed(batch: readonly Message[], error: unknown): void {
    this.#writing = undefined;
    if (this.#failed) return;
    if (!(error instanceof WalRefusedError)) {
      this.#fail(error as Error);
      return;
    }
    this.#queued = [...batch, ...this.#queued];
    this.#lacksSpace = error instanceof WalFullError;
    if (this.#handler.onRefused(error)) {
      this.#queued = [];
      return;
    }
    this.#retry = this.#clock.setTimer(retryMs, () => {
      this.#retry = undefined;
      this.#writeNext();
    });
  }
}

/** Returns the hard state in a `storageAppend` message. A term of 0 means that it has none. */
function hardStateOf(message: Message): HardState | undefined {
  if (message.term === 0) return undefined;
  return { term: message.term, vote: message.vote, commit: message.commit };
}

function laterHardState(before: HardState, message: Message): HardState {
  return hardStateOf(message) ?? before;
}

function hasSnapshot(message: Message): boolean {
  return message.snapshot !== undefined;
}
