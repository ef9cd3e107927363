// When history is compacted without being asked, by etcd's rules: so that a period of it stays, or a number of
// revisions. Pure: whoever drives it says what time it is and which revision is the newest.

export type AutoCompactionMode = "periodic" | "revision";

export interface AutoCompactionSettings {
  readonly mode: AutoCompactionMode;
  /** Milliseconds (periodic) or revisions; more than 0. */
  readonly retention: number;
}

/** Asked once at the start, and then every `intervalMs`. */
export interface AutoCompaction {
  readonly intervalMs: number;
  /** Notes the newest revision; called at the start and at the end of each round. */
  observe(revision: number): void;
  /** The revision to compact at now; undefined when nothing is due. */
  due(nowMs: number): number | undefined;
  /** What `due` said is done, or was done by somebody else. What failed is due again in the next round. */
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
 * Notes the revision ten times in a period, or ten times an hour if that is more often, and compacts at the one of a
 * period ago: first after one period, then at most every hour.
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
    // Timers may come a little early by another clock: a round must not be lost to that.
    if (nowMs - this.#lastSuccessMs < this.#waitMs - this.intervalMs / 100) return undefined;
    this.#waitMs = Math.min(this.#periodMs, hourMs);
    return revision;
  }

  succeeded(revision: number, nowMs: number): void {
    this.#lastRevision = revision;
    this.#lastSuccessMs = nowMs;
  }
}

/** Every five minutes, keeping so many revisions. */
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
