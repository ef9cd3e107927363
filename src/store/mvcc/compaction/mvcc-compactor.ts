// Performs MVCC compaction (etcd's Compact): deletes the versions that can no longer be read. The
// deletes are ordinary backend commits, and LSM compaction reclaims their disk space later.
//
// Compactions run one after another, in bounded steps between other work. After a restart, an
// unfinished compaction starts again from the revision of the last finished one.
//
// Invariant: the compactor touches only changes that are already in the backend, and never a row
// that a flush modifies. Its commits and the flushes can therefore interleave in any order.

import { encodeUint64 } from "../../../base/bytes.ts";
import { failpoints } from "../../../base/failpoint.ts";
import type { WriteBatch } from "../../storage/backend.ts";
import {
  addChanges,
  addDigests,
  hashHistory,
  isAnyLive,
  type KeyValueHash,
  startOfHistory,
} from "../hash/history-hash.ts";
import { HistoryHasher } from "../hash/history-hasher.ts";
import { type PastChange, walkHistory } from "../state/history.ts";
import type { StoreState } from "../state/store-state.ts";
import { hasDigestsAt } from "../tables/chunk-digests.ts";
import { metaKeys, readMetadata } from "../tables/meta-table.ts";
import { DigestWriter } from "./digest-writer.ts";
import { type CompactedSpan, HistoryPasses } from "./history-passes.ts";
import { maxDropsPerStep, RemovalBatcher, type Work } from "./removal-batcher.ts";
import { dropVersions } from "./versions-pass.ts";

const maxHashes = 10;

interface Job extends CompactedSpan {
  /**
   * False if the job resumes after a restart. Part of the history may then be gone already, so its
   * hash cannot be computed.
   */
  readonly canHash: boolean;
}

export class MvccCompactor {
  /** The hashes computed by the most recent compactions, in revision order. */
  hashes: KeyValueHash[] = [];
  finishedRevision: number;
  readonly #state: StoreState;
  readonly #removal: RemovalBatcher;
  /** Scheduled compactions, oldest first. The first is in progress while `#work` is set. */
  readonly #queue: Job[] = [];
  #work: Work | undefined;
  /**
   * The batch to commit. It is kept until the commit succeeds, so that a failed commit can be
   * retried.
   */
  #batch: WriteBatch | undefined;
  #isLastBatch = false;
  #isCommitting = false;
  #failure: Error | undefined;

  constructor(state: StoreState, finishedRevision: number, dropsPerStep = maxDropsPerStep) {
    this.#state = state;
    this.finishedRevision = finishedRevision;
    this.#removal = new RemovalBatcher(dropsPerStep);
  }

  schedule(revision: number, previous: number, canHash: boolean): void {
    this.#queue.push({ revision, previous, canHash });
  }

  get pending(): number {
    return this.#queue.length;
  }

  /** Number of versions removed so far. */
  get dropped(): number {
    return this.#removal.dropped;
  }

  /**
   * Does one bounded step of work, or nothing while it waits for a commit or a flush. Returns false
   * when no work remains.
   */
  step(): boolean {
    if (this.#isCommitting) return true;
    const job = this.#queue[0];
    if (!job) return false;
    if (!this.#work && !this.#isFlushed(job)) return true;
    this.#work ??= this.#run(job);
    this.#batch ??= this.#work.next().value ?? undefined;
    if (this.#batch) this.#commit(this.#batch, this.#isLastBatch);
    return true;
  }

  takeFailure(): Error | undefined {
    const failure = this.#failure;
    this.#failure = undefined;
    return failure;
  }

  /**
   * Returns whether both the job's revisions and the record of its scheduling are in the backend.
   * Without that record, a database opened before WAL replay would have gaps in a history that it
   * believes to be complete.
   */
  #isFlushed({ revision }: Job): boolean {
    const { flushedRevision, backend } = this.#state;
    return flushedRevision >= revision && readMetadata(backend).scheduledCompaction >= revision;
  }

  *#run(job: Job): Work {
    const removal = this.#removal;
    let hasDigests = false;
    if (job.canHash) hasDigests = yield* this.#dropAndHash(job);
    else yield* new HistoryPasses(this.#state, job, removal, undefined).drop(false);
    yield* dropVersions(this.#state.reader, job.revision, removal);
    const revision = encodeUint64(job.revision);
    removal.batch.put("meta", metaKeys.finishedCompaction, revision);
    if (hasDigests) removal.batch.put("meta", metaKeys.digestedCompaction, revision);
    this.#isLastBatch = true;
    yield removal.take();
  }

  /**
   * etcd's compaction hash covers every revision since the previous compaction, plus only those
   * earlier versions that are still live. Those are the ones that the sweep leaves. If the compaction
   * keeps no version at all, the hash covers the other earlier versions too.
   *
   * Returns whether later hashes may use the digests.
   */
  *#dropAndHash(job: Job): Work<boolean> {
    const { revision, previous } = job;
    const state = this.#state;
    const hasher = new HistoryHasher();
    const digests = new DigestWriter(state.backend, this.#removal);
    const change = changeAt(state, revision);
    const isEmpty = change !== "put" && !(yield* isAnyLive(state, revision));
    // A compaction keeps a tombstone at exactly its revision, but HashKV does not count it as kept.
    const keepsNone = isEmpty && change === undefined;
    const uncompactedHash =
      isEmpty && change && (yield* hashHistory(state, revision, previous, "digests"));
    const omits = ({ isTombstone, main }: PastChange) => isTombstone && main === previous;
    if (keepsNone) yield* addChanges(hasher, state, startOfHistory, previous, omits);
    const isRebuilding = !hasDigestsAt(state.backend, previous);
    if (isRebuilding) yield* digests.deleteAll();
    const passes = new HistoryPasses(state, job, this.#removal, digests);
    const span = yield* passes.drop(isRebuilding);
    if (!keepsNone) {
      const rest = yield* addDigests(hasher, state, previous);
      yield* addChanges(hasher, state, rest, previous);
    }
    hasher.addDigest(span);
    const hash = { hash: hasher.finish(), revision, compactRevision: previous };
    const stored = uncompactedHash ? { ...hash, uncompactedHash } : hash;
    this.hashes = [...this.hashes, stored].slice(-maxHashes);
    yield* digests.mergePages();
    return !passes.hasStrayTombstone;
  }

  #commit(batch: WriteBatch, isLast: boolean): void {
    const { backend, reader } = this.#state;
    const onVisible = () => {
      reader.invalidateChunk();
      this.#batch = undefined;
      if (!isLast) return;
      this.finishedRevision = (this.#queue.shift() as Job).revision;
      this.#work = undefined;
      this.#isLastBatch = false;
    };
    this.#isCommitting = true;
    backend.deferReclaim?.();
    failpoints.compactBeforeCommitBatch?.reachSync();
    if (isLast) failpoints.compactBeforeSetFinishedCompact?.reachSync();
    backend.commit(batch, onVisible).then(
      () => {
        this.#isCommitting = false;
        failpoints.compactAfterCommitBatch?.reachSync();
        if (!isLast) return;
        failpoints.compactAfterSetFinishedCompact?.reachSync();
        backend.reclaim?.();
      },
      (error: Error) => {
        // A failed commit changes nothing, so the next step retries the same batch.
        this.#failure = error;
        this.#isCommitting = false;
        // The disk may be full, so let the backend reclaim space.
        backend.reclaim?.();
      },
    );
  }
}

/** Returns the kind of the first change at `revision`. Only a new or restored store has none. */
function changeAt(state: StoreState, revision: number): "put" | "delete" | undefined {
  let kind: "put" | "delete" | undefined;
  walkHistory(state, revision, revision, ({ isTombstone }) => {
    kind = isTombstone ? "delete" : "put";
    return false;
  });
  return kind;
}
