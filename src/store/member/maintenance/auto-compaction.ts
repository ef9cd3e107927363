// etcd's two auto-compaction policies, which retain either a period of history or a number of
// revisions. They are pure. The caller supplies the time and the current revision.

export type AutoCompactionMode = "periodic" | "revision";

export interface AutoCompactionSettings {
  readonly mode: AutoCompactionMode;
  /**
   * History to retain, in milliseconds (periodic mode) or revisions (revision mode). Must be
   * positive.
   */
  readonly retention: number;
}

/** An auto-compaction policy. The caller runs one round every `intervalMs`. */
export interface AutoCompaction {
  readonly intervalMs: number;
  /** Records the current revision. Called at startup and once per round. */
  observe(revision: number): void;
  /** Returns the revision to compact to now, or undefined if no compaction is due. */
  due(nowMs: number): number | undefined;
  /**
   * Records that the revision from `due` is compacted, by this member or by another client. A
   * failed compaction is due again in the next round.
   */
  succeeded(revision: number, nowMs: number): void;
}

export function autoCompaction(settings: AutoCompactionSettings, nowMs: number): AutoCompaction {
  return settings.mode === "periodic"
    ? new PeriodicCompaction(settings.retention, nowMs)
    : new RevisionCompaction(settings.retention);
}

const hourMs = 3_600_000;
const roundsPerPeriod = 10;
const revisionIntervalMs = 5 * 60_000;

/**
 * Samples the revision ten times per period, or ten times per hour if that is more often, and
 * compacts to the sample from one period ago. The first compaction runs after one period. Later
 * ones run once per period or once per hour, whichever is shorter.
 */
class PeriodicCompaction implements AutoCompaction {
  readonly intervalMs: number;
  readonly #periodMs: number;
  readonly #roundsKept: number;
  readonly #revisions: number[] = [];
  #lastRevision = 0;
  #lastSuccessMs: number;
  #waitMs: number;

  constructor(periodMs: number, nowMs: number) {
    this.#periodMs = periodMs;
    this.intervalMs = Math.min(periodMs, hourMs) / roundsPerPeriod;
    this.#roundsKept = Math.floor(periodMs / this.intervalMs) + 1;
    this.#lastSuccessMs = nowMs;
    this.#waitMs = periodMs;
  }

  observe(revision: number): void {
    this.#revisions.push(revision);
    if (this.#revisions.length > this.#roundsKept) this.#revisions.shift();
  }

  due(nowMs: number): number | undefined {
    const revision = this.#revisions[0];
    if (revision === undefined || revision === this.#lastRevision) return undefined;
    // Allow for a timer that fires slightly early, which would otherwise delay the compaction by a
    // whole round.
    if (nowMs - this.#lastSuccessMs < this.#waitMs - this.intervalMs / 100) return undefined;
    this.#waitMs = Math.min(this.#periodMs, hourMs);
    return revision;
  }

  succeeded(revision: number, nowMs: number): void {
    this.#lastRevision = revision;
    this.#lastSuccessMs = nowMs;
  }
}

/** Compacts every five minutes and retains a fixed number of revisions. */
class RevisionCompaction implements AutoCompaction {
  readonly intervalMs = revisionIntervalMs;
  readonly #kept: number;
  #newest = 0;
  #lastRevision = 0;

  constructor(kept: number) {
    this.#kept = kept;
  }

  observe(revision: number): void {
    this.#newest = revision;
  }

  due(): number | undefined {
    const revision = this.#newest - this.#kept;
    return revision <= 0 || revision === this.#lastRevision ? undefined : revision;
  }

  succeeded(revision: number): void {
    this.#lastRevision = revision;
  }
}
