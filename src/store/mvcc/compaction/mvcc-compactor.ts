// Frees what compactions have made unreachable, one after another, in bounded steps between other work. Each commit is
// one atomic batch; after a restart the work begins again where the last finished compaction ended.
// Invariant: only changes that are in the backend are touched, and never a row that a flush changes.

import type { Steps } from "../../../base/async/steps.ts";
import { failpoints } from "../../../base/failpoint.ts";
import type { WriteBatch } from "../../storage/backend.ts";
import { walkHistory } from "../history.ts";
import { isAnyLive, type KeyValueHash } from "../history-hash.ts";
import { readMarks } from "../import-export/history-export.ts";
import { metaKeys, uint64 } from "../memtable/flush.ts";
import type { StoreState } from "../store-state.ts";
import { type CompactedSpan, HistoryPasses } from "./history-passes.ts";
import { maxDropsPerStep, Removal, type Work } from "./removal-batcher.ts";
import { dropVersions } from "./versions-pass.ts";

const hashesKept = 10;
/** With the usual steps two million marks, in some 16 MB. */
const marksPerStepKey = 4096;

interface Job extends CompactedSpan {
  /** No part of it was done before a restart, so that a hash can be taken of it. */
  readonly isWhole: boolean;
}

export class Compactor {
  /** Hashes taken while compacting, by revision, the newest few. */
  hashes: KeyValueHash[] = [];
  finishedRevision: number;
  readonly #state: StoreState;
  readonly #removal: Removal;
  /** The first is under way once there is `#work`. */
  readonly #queue: Job[] = [];
  #work: Work | undefined;
  /** Stays until it is committed. */
  #batch: WriteBatch | undefined;
  #isLastBatch = false;
  #isCommitting = false;
  #failure: Error | undefined;

  constructor(state: StoreState, finishedRevision: number, dropsPerStep = maxDropsPerStep) {
    this.#state = state;
    this.finishedRevision = finishedRevision;
    this.#removal = new Removal(dropsPerStep);
  }

  schedule(revision: number, previous: number, isWhole: boolean): void {
    this.#queue.push({ revision, previous, isWhole });
  }

  get pending(): number {
    return this.#queue.length;
  }

  /** Versions taken out so far. */
  get dropped(): number {
    return this.#removal.dropped;
  }

  /** Does a bounded piece of work; false when there is none left. While a piece is on its way to disk it does nothing. */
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
   * What it covers must all be in the backend, and that it is compacted: else a database that is opened before the log is
   * replayed would have gaps in a history that it takes for whole.
   */
  #isFlushed({ revision }: Job): boolean {
    const { flushedRevision, backend } = this.#state;
    return flushedRevision >= revision && readMarks(backend).scheduledCompaction >= revision;
  }

  *#run(job: Job): Work {
    const { backend, reader, stepKeys } = this.#state;
    const removal = this.#removal;
    const history = new HistoryPasses(backend, job, removal, stepKeys * marksPerStepKey);
    // etcd's hash of a compaction covers the revisions since the last one and, of what is older, only what is still
    // live; but everything when nothing is.
    const dropsOldFirst = job.isWhole && (yield* keepsAny(this.#state, job.revision));
    if (dropsOldFirst) {
      yield* history.drop("old");
      yield removal.take();
    }
    const keepHash = (hash: number) => {
      const taken = { hash, revision: job.revision, compactRevision: job.previous };
      this.hashes = [...this.hashes, taken].slice(-hashesKept);
    };
    yield* history.drop(dropsOldFirst ? "young" : "all", job.isWhole ? keepHash : undefined);
    yield* dropVersions(reader, job.revision, removal);
    removal.batch.put("meta", metaKeys.finishedCompaction, uint64(job.revision));
    this.#isLastBatch = true;
    yield removal.take();
  }

  #commit(batch: WriteBatch, isLast: boolean): void {
    const { backend, reader } = this.#state;
    const onVisible = () => {
      reader.forgetChunk();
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
        // Nothing was changed: the next step tries the same batch again.
        this.#failure = error;
        this.#isCommitting = false;
        // It may be space that it lacks.
        backend.reclaim?.();
      },
    );
  }
}

/** A put at the revision is live there and a delete is kept. Only a new or a restored store has neither. */
function* keepsAny(state: StoreState, revision: number): Steps<boolean> {
  let hasChange = false;
  walkHistory(state, revision, revision, () => {
    hasChange = true;
    return false;
  });
  return hasChange || (yield* isAnyLive(state, revision));
}
