// Hands what the core wants written to the log, one write at a time: what comes meanwhile goes out together
// with the next. A full disk stops it until there is space again; nothing is skipped and the order is kept,
// since other members may have been told already.

import { type ArmedFailpoint, failpoints } from "../../../base/failpoint.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Message, Snapshot } from "../../raft/message.ts";
import type { Entry, HardState } from "../../raft/types.ts";
import { WalFullError, WalRefusedError } from "../../wal/errors.ts";
import type { Log } from "./log.ts";

export interface LogWriterHandler {
  /** The message's entries, hard state and snapshot are durable. */
  onWritten(message: Message): void;
  /** The messages just named were one write, which took `ms` for `bytes` of entries; the log is free again. */
  onBatchWritten(ms: number, bytes: number): void;
  /** Notes a snapshot and the hard state in the log, and goes on from the state that it stands for. */
  installSnapshot(snapshot: Snapshot, hardState: HardState): Promise<void>;
  /** No space, or no descriptor. True: it gave up what was not written (the core forgot it); false: try again later. */
  onRefused(error: WalRefusedError): boolean;
  /** The log can take nothing more. */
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
  #holds = 0;
  /** Whose snapshot is installed, should what follows it have to be written again. */
  readonly #installed = new WeakSet<Message>();
  /** What was written last, or is being written. */
  #hardState: HardState;

  constructor(log: Log, hardState: HardState, clock: Clock, handler: LogWriterHandler) {
    this.#log = log;
    this.#hardState = hardState;
    this.#clock = clock;
    this.#handler = handler;
  }

  /** A failpoint keeps a write from going on, or stands where one would be. */
  get isHeld(): boolean {
    return this.#holds > 0;
  }

  /** There is nothing to write: etcd comes past its save all the same, and a failpoint there holds it. */
  reachSave(): void {
    if (failpoints.raftBeforeSave !== undefined) void this.#hold(failpoints.raftBeforeSave);
  }

  /** A write is under way. */
  get isBusy(): boolean {
    return this.#writing !== undefined || this.#retry !== undefined;
  }

  /** There is no space for what waits; it is tried again and again. */
  get isFull(): boolean {
    return this.#retry !== undefined && this.#lacksSpace;
  }

  /** Since when the write under way lasts, in the clock's milliseconds; undefined when none is. */
  get busySinceMs(): number | undefined {
    return this.isBusy ? this.#startedMs : undefined;
  }

  get isIdle(): boolean {
    return !this.isBusy && this.#queued.length === 0;
  }

  /** Takes a storageAppend message of the core; its outcome comes through the handler. */
  add(message: Message): void {
    if (this.#failed) return;
    this.#queued.push(message);
    if (!this.isBusy) this.#writeNext();
  }

  /** Gives up; nothing is written after what is under way. */
  stop(): void {
    this.#failed = true;
    this.#queued = [];
    this.#retry?.cancel();
    this.#retry = undefined;
  }

  async #hold(point: ArmedFailpoint): Promise<void> {
    this.#holds++;
    await point.reach();
    this.#holds--;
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
      .catch((error: unknown) => this.#giveUp(error as Error));
  }

  /** Returns the bytes of the entries. */
  async #write(batch: readonly Message[]): Promise<number> {
    if (failpoints.raftBeforeSave !== undefined) await this.#hold(failpoints.raftBeforeSave);
    const snapshotAt = batch.findLastIndex(hasSnapshot);
    // Without one nothing is awaited first: the disk writes this batch while the loop applies the one before.
    if (snapshotAt >= 0) await this.#install(batch, snapshotAt);
    const bytes = await this.#append(batch, Math.max(0, snapshotAt));
    if (failpoints.raftAfterSave !== undefined) await this.#hold(failpoints.raftAfterSave);
    return bytes;
  }

  /**
   * What a full disk has held up may hold several snapshots: the last one stands for all that was to be written before
   * it, and the files of the others may be gone.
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
    // Only a term or a vote must be durable by itself; a commit index is a hint that may come later.
    const speaks =
      hardState !== undefined && (hardState.term !== before.term || hardState.vote !== before.vote);
    await this.#log.append(entries, hardState, speaks || entries.length > 0);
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

  #giveUp(error: Error): void {
    this.stop();
    this.#handler.onFailed(error);
  }

  #onWriteFailed(batch: readonly Message[], error: unknown): void {
    this.#writing = undefined;
    if (this.#failed) return;
    if (!(error instanceof WalRefusedError)) {
      this.#giveUp(error as Error);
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

/** A message without a term carries no hard state. */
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
