// Takes out of history what a compaction makes unreachable, in bounded steps between other work. Every change
// says which version it replaced, so the changes of the revisions compacted name the garbage: no index and no
// look-up per live key. Each commit is one atomic batch; after a restart the work begins again where the last
// finished compaction ended and skips what is already gone.
//
// The order of the passes serves the hash that etcd takes of each compaction: it covers the revisions since the
// last one and, of what is older, only what is still live.
// Invariant: only changes that are in the backend are touched, and never a row that a flush changes.

import { failpoints } from "../base/failpoint.ts";
import type { Steps } from "../base/steps.ts";
import { finish } from "../base/steps.ts";
import type { WriteBatch } from "../storage/backend.ts";
import { KeyValueView } from "../wire/key-value.ts";
import { readMarks } from "./export.ts";
import { metaKeys, uint64 } from "./flush.ts";
import { bytesPerStep, chunksPerStep, Garbage } from "./garbage.ts";
import { chunkKeyOf, walkChunks, walkHistory } from "./history.ts";
import type { ChunkReader } from "./history-chunk.ts";
import { HistoryHasher, isAnyLive, type KeyValueHash } from "./history-hash.ts";
import type { Location } from "./row-codec.ts";
import type { StoreState } from "./store-state.ts";

/** Well under a millisecond. */
export const dropsPerStepMax = 64;
/** Many steps share a commit, whose syncs the log's writes have to wait for. Its chunks are held in memory. */
const stepsPerCommit = 128;
const chunksPerCommit = 1024;
const hashesKept = 10;

/** old: drops versions from before the last compaction; young: the rest and tombstones; all: both, without a hash. */
type Pass = "old" | "hash" | "young" | "all";

interface Run {
  readonly revision: number;
  readonly previous: number;
  passes: Pass[];
  /** The chunk to go on with; undefined at the start of a pass. */
  cursor: Buffer | undefined;
  /** What the next commit takes out, as far as it is known. */
  removal: Removal | undefined;
  hasher: HistoryHasher;
}

export class Compactor {
  readonly #state: StoreState;
  readonly #queue: { revision: number; previous: number; isWhole: boolean }[] = [];
  #run: Run | undefined;
  #isCommitting = false;
  #failure: Error | undefined;
  /** Hashes taken while compacting, by revision, the newest few. */
  hashes: KeyValueHash[] = [];
  finishedRevision: number;
  readonly #dropsPerStep: number;
  /** Versions taken out so far. */
  dropped = 0;

  constructor(state: StoreState, finishedRevision: number, dropsPerStep = dropsPerStepMax) {
    this.#state = state;
    this.finishedRevision = finishedRevision;
    this.#dropsPerStep = Math.min(dropsPerStep, dropsPerStepMax);
  }

  /** `isWhole`: no part of this compaction was done before a restart, so that a hash can be taken of it. */
  schedule(revision: number, previous: number, isWhole: boolean): void {
    this.#queue.push({ revision, previous, isWhole });
  }

  get isIdle(): boolean {
    return this.#run === undefined && this.#queue.length === 0;
  }

  /** Does a bounded piece of work; false when there is none left. While a piece is on its way to disk it does nothing. */
  step(): boolean {
    if (this.#isCommitting) return true;
    this.#run ??= this.#next();
    const run = this.#run;
    if (!run) return this.#queue.length > 0;
    if (run.passes[0] === "hash") this.#hash(run);
    else this.#drop(run);
    return true;
  }

  takeFailure(): Error | undefined {
    const failure = this.#failure;
    this.#failure = undefined;
    return failure;
  }

  #next(): Run | undefined {
    const job = this.#queue[0];
    // What the compaction covers must all be in the backend, and that it is compacted: else a database that is opened
    // before the log is replayed would have gaps in a history that it takes for whole.
    if (!job || this.#state.flushedRevision < job.revision) return undefined;
    if (readMarks(this.#state.backend).scheduledCompaction < job.revision) return undefined;
    this.#queue.shift();
    const { revision, previous, isWhole } = job;
    // A put at the revision is live there and a delete is kept. Only a new or a restored store has neither.
    const hasKept = hasChangeAt(this.#state, revision) || finish(isAnyLive(this.#state, revision));
    const passes: Pass[] = hasKept ? ["old", "hash", "young"] : ["hash", "old", "young"];
    return {
      revision,
      previous,
      passes: isWhole ? passes : ["all"],
      cursor: undefined,
      removal: undefined,
      hasher: new HistoryHasher(),
    };
  }

  #hash(run: Run): void {
    const { revision, previous, hasher } = run;
    let last: Buffer | undefined;
    let chunks = 0;
    let bytes = 0;
    walkChunks(this.#state.backend, run.cursor, revision, chunksPerStep, (chunk, key) => {
      chunks++;
      bytes += chunk.source.length;
      last = Buffer.from(key);
      while (chunk.next() && chunk.main <= revision) {
        if (chunk.isTombstone && chunk.main === previous) continue;
        const { main, sub, isTombstone, keyValueStart, keyValueEnd } = chunk;
        hasher.add(main, sub, isTombstone, chunk.source as Buffer, keyValueStart, keyValueEnd);
      }
      return bytes < bytesPerStep;
    });
    if (chunks === chunksPerStep || bytes >= bytesPerStep) {
      run.cursor = afterKey(last as Buffer);
      return;
    }
    this.#keepHash({ hash: hasher.finish(), revision, compactRevision: previous });
    this.#endPass(run);
  }

  #keepHash(hash: KeyValueHash): void {
    this.hashes.push(hash);
    this.hashes.sort((a, b) => a.revision - b.revision);
    this.hashes = this.hashes.slice(-hashesKept);
  }

  #endPass(run: Run): void {
    run.passes = run.passes.slice(1);
    run.cursor = undefined;
  }

  /** A step of a pass that drops: first finds garbage, then takes it out, then commits that. */
  #drop(run: Run): void {
    run.removal ??= { garbage: new Garbage(this.#state.backend) };
    const { removal } = run;
    const { garbage, dropping } = removal;
    if (dropping === undefined) {
      const cursor = this.#collect(run, garbage);
      const hasRoom =
        garbage.count < stepsPerCommit * this.#dropsPerStep && garbage.chunks < chunksPerCommit;
      if (cursor && hasRoom) run.cursor = cursor;
      else run.removal = { garbage, dropping: garbage.drop(), next: cursor };
    } else if (dropping.next().done) {
      this.#commit(run, garbage.batch, removal.next);
    }
  }

  #commit(run: Run, batch: WriteBatch, next: Buffer | undefined): void {
    const endsRun = next === undefined && run.passes.length === 1;
    if (endsRun) batch.put("meta", metaKeys.finishedCompaction, uint64(run.revision));
    const dropped = run.removal?.garbage.count ?? 0;
    const advance = () => {
      this.dropped += dropped;
      run.removal = undefined;
      if (next) run.cursor = next;
      else this.#endPass(run);
      if (endsRun) {
        this.finishedRevision = run.revision;
        this.#run = undefined;
      }
    };
    if (batch.operations.length === 0) {
      advance();
      return;
    }
    this.#isCommitting = true;
    failpoints.compactBeforeCommitBatch?.reachNow();
    if (endsRun) failpoints.compactBeforeSetFinishedCompact?.reachNow();
    this.#state.backend.commit(batch, advance).then(
      () => {
        this.#isCommitting = false;
        failpoints.compactAfterCommitBatch?.reachNow();
        if (endsRun) failpoints.compactAfterSetFinishedCompact?.reachNow();
      },
      (error: Error) => {
        // Nothing was changed: the next step tries the same batch again.
        this.#failure = error;
        this.#isCommitting = false;
      },
    );
  }

  /** Finds garbage from the run's cursor on; returns where to go on, or undefined at the end of the pass. */
  #collect(run: Run, garbage: Garbage): Buffer | undefined {
    const { backend } = this.#state;
    const { revision, previous } = run;
    const pass = run.passes[0] as Pass;
    const start = run.cursor ?? chunkKeyOf(backend, previous);
    const view = new KeyValueView();
    const dropsMax = garbage.count + this.#dropsPerStep;
    let chunks = 0;
    let bytes = 0;
    let next: Buffer | undefined;
    walkChunks(backend, start, revision, chunksPerStep, (chunk, key) => {
      chunks++;
      bytes += chunk.source.length;
      while (chunk.next() && chunk.main <= revision) {
        if (chunk.main < previous) continue;
        const replaced = chunk.main > previous ? chunk.replaced() : undefined;
        const isOld = replaced !== undefined && replaced.main <= previous;
        const drops = replaced !== undefined && (pass === "all" || isOld === (pass === "old"));
        const isDead = pass !== "old" && chunk.isTombstone && chunk.main < revision;
        if (!drops && !isDead) continue;
        const { keyStart, keyEnd } = view.read(
          chunk.source,
          chunk.keyValueStart,
          chunk.keyValueEnd,
        );
        const keyText = (chunk.source as Buffer).latin1Slice(keyStart, keyEnd);
        if (drops) garbage.add(keyText, replaced as Location, chunk.main, chunk.sub);
        if (isDead) garbage.add(keyText, locationOf(chunk), chunk.main, chunk.sub + 1);
      }
      if (chunks < chunksPerStep && bytes < bytesPerStep && garbage.count < dropsMax)
        return undefined;
      next = afterKey(Buffer.from(key));
      return false;
    });
    return next;
  }
}

/** What one commit takes out. */
interface Removal {
  readonly garbage: Garbage;
  /** Once all of it is found. */
  readonly dropping?: Steps;
  /** Where the pass goes on afterwards; undefined at its end. */
  readonly next?: Buffer | undefined;
}

function locationOf({ main, sub, chunkMain, chunkSub }: ChunkReader): Location {
  return { main, sub, chunkMain, chunkSub };
}

function hasChangeAt(state: StoreState, revision: number): boolean {
  let found = false;
  walkHistory(state, revision, revision, () => {
    found = true;
    return false;
  });
  return found;
}

/** The smallest key after `key`. */
function afterKey(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.from([0])]);
}
