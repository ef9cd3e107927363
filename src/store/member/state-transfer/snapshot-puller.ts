// Fetches the snapshot for a leader's invitation, which is a MsgSnap without a file. The leader
// retains its log from the invitation's index, so any member's database at that index or a later one
// will do. After a leader change, the new invitation therefore continues with the same donor.
//
// Invariant: the snapshot that reaches the Raft core ends at an entry of the inviting leader's log,
// because that leader takes the acknowledgement as proof that the logs match. It is not enough that
// the entry is committed, since a later leader may have committed it.

import { orAborted } from "../../../base/async/abort.ts";
import { closeAndThrow } from "../../../base/async/close-all.ts";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import type { Logger } from "../../../base/log/logger.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { DatabaseRequest } from "../../peer/types.ts";
import type { Message, Snapshot } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { type DatabaseDownload, isDonorFailure } from "../snapshot/database-download.ts";
import type { Deliver, Puller, SnapshotPoint } from "../snapshot/snapshot-files.ts";
import type { DonorSearch } from "./donor-search.ts";
import { unavailable } from "./unavailable.ts";

export interface SnapshotPullerDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly raw: RawNode;
  readonly download: DatabaseDownload;
  searchDonors(committed: DatabaseRequest["committed"]): DonorSearch;
  /** Resolves when this member has applied all entries that are committed now. */
  readIndex(): Promise<void>;
}

const retryMs = 250;
const maxRetryMs = 2000;
/** The member asks for a file after this many rounds without a donor, or this long without progress. */
const maxEmptyRounds = 3;
const maxStallMs = 120_000;

export class SnapshotPuller implements Puller {
  readonly #dependencies: SnapshotPullerDependencies;
  readonly #tasks = new SerialQueue();
  #abort = new AbortController();
  #isClosed = false;

  constructor(dependencies: SnapshotPullerDependencies) {
    this.#dependencies = dependencies;
  }

  /** Implements `TransportHandler.onInvitation`. */
  async pull(
    message: Message,
    onProgress: (bytes: number) => void,
    deliver: Deliver,
  ): Promise<boolean> {
    const { raw, download } = this.#dependencies;
    if (message.term < raw.term) throw unavailable("the sender is no longer the leader");
    return this.#run(async (signal) => {
      try {
        await this.#whenInstalled(signal);
        const metadata = await this.#fetch(message, onProgress, signal);
        if (!metadata) return false;
        const snapshot = { metadata, data: new Uint8Array(0) };
        await deliver({ ...message, snapshot }, download.path).catch((error: unknown) =>
          closeAndThrow(error, () => signal.aborted || download.discard()),
        );
        return true;
      } finally {
        if (!signal.aborted) this.discard("when caught up");
      }
    });
  }

  /**
   * Removes the download in the background, unless another invitation comes first. Until the member
   * has caught up, a new leader may lack the entries that follow even an installed snapshot.
   */
  discard(when: "now" | "when caught up"): void {
    const { clock, download, readIndex } = this.#dependencies;
    this.#run(async (signal) => {
      if (!(await download.exists())) return;
      const isBehind = () => readIndex().catch(() => true);
      while (when !== "now" && (await orAborted(isBehind(), signal)))
        await delay(clock, retryMs, signal);
      await this.#whenInstalled(signal);
      await download.discard();
    }).catch(() => {}); // The next invitation or start tries again.
  }

  /** Stops the download, and keeps its files for the next start. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#abort.abort(unavailable("the member is stopping"));
    return this.#tasks.whenIdle();
  }

  /** Aborts the previous task, and runs `task` once that has ended. */
  #run<Result>(task: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    this.#abort.abort(unavailable("a later snapshot replaced this one"));
    if (!this.#isClosed) this.#abort = new AbortController();
    const { signal } = this.#abort;
    return this.#tasks.run(() => (signal.aborted ? Promise.reject(signal.reason) : task(signal)));
  }

  /** Waits for a snapshot that the core has accepted, because a retry would read the files again. */
  async #whenInstalled(signal: AbortSignal): Promise<void> {
    const { clock, raw } = this.#dependencies;
    const { commit } = raw;
    while (raw.applied < commit && !signal.aborted) await delay(clock, retryMs, signal);
    signal.throwIfAborted();
  }

  /** Resolves to undefined if no member delivers a database. */
  async #fetch(
    { snapshot, term }: Message,
    onProgress: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<SnapshotPoint | undefined> {
    const { clock, logger, raw, download, searchDonors } = this.#dependencies;
    const log = logger.named("node/snapshot-puller");
    const wanted = (snapshot as Snapshot).metadata;
    const peers = searchDonors(wanted);
    await download.recover(signal);
    const startedMs = clock.now();
    const pause = (round: number) => delay(clock, Math.min(round * retryMs, maxRetryMs), signal);
    for (let round = 1; raw.applied < wanted.index; await pause(round++)) {
      const candidates = await peers.probe(signal);
      signal.throwIfAborted();
      if (term < raw.term) throw unavailable("the sender is no longer the leader");
      const usable = candidates.filter(({ offer }) => offer && offer.index >= wanted.index);
      const [donor] = peers.eligible(usable, download);
      const stalledMs = Math.min(download.stalledMs(clock.now()), clock.now() - startedMs);
      if (stalledMs > maxStallMs) return undefined;
      // A member that has lost its log may know no peer, so waiting could not resume its download.
      const canResume = download.doneBytes > 0 && candidates.length > 0;
      if (!donor && !canResume && round >= maxEmptyRounds) return undefined;
      if (!donor) continue;
      const resumed = donor.id === download.donor ? download.doneBytes : 0;
      const fields = { donor: donor.name, bytes: donor.offer?.sizeBytes, "resumed-bytes": resumed };
      log.info("downloading database snapshot", fields);
      const held = download.heldFrom(donor.id);
      try {
        return await peers.download(donor.url, held, signal, async (offer) => {
          if (offer.index < wanted.index) throw unavailable("its database is too old");
          const point = await download.receive(donor.id, offer.chunks, onProgress, true);
          const isInLog = point.term === term || (offer.isLeader && offer.raftTerm === term);
          if (point.index === wanted.index || (point.index > wanted.index && isInLog)) return point;
          throw unavailable("its last applied entry may not be in the leader's log");
        });
      } catch (error) {
        if (signal.aborted || !isDonorFailure(error)) throw error;
        log.warn("failed to download database snapshot; retrying", { donor: donor.name, error });
      }
    }
    // The member has applied this index, so the core acknowledges it without an installation.
    return wanted;
  }
}
