// A record of what has held up a member's requests in the last half minute.
//
// Components report the periods in which requests had to wait for them. These periods nest: a write
// that waits for a quorum also waits for the WAL, and the WAL seems slow while a garbage collection
// keeps the event loop from noticing its completion. The record is therefore a ring with one slot per
// millisecond, and each slot keeps only the innermost cause. No millisecond is counted twice.
//
// A flush or a compaction that merely runs at the same time is not a cause, because it runs during
// fast requests too. It is noted beside the cause, since it competes for the disk and the CPU. It is
// the cause only if the member has to wait for it.
//
// A period shorter than `minPauseMs` costs one comparison. Requests carry no state for the record,
// and it has no timer. Only a request that has turned out to be slow reads it.
//
// In a backlog, thousands of slow requests finish together. Scanning each one's period would cost more
// than serving it, and the cost would grow with the delay that it causes. Their periods nearly coincide,
// so the record keeps the tally of the last period and reads only the slots in which the next differs.

/** The causes, from the outermost to the innermost. */
export const pauseCauses = [
  "peer",
  "wal-sync",
  "event-loop",
  "apply",
  "disk-read",
  "flush",
  "compaction",
  "gc",
] as const;

export type PauseCause = (typeof pauseCauses)[number];

const backgroundJobs = ["none", "flush", "compaction"] as const;

export type BackgroundJob = (typeof backgroundJobs)[number];

export interface PauseExplanation {
  /** The cause of the largest part of the period. It is "other" if no pause covers that part. */
  readonly cause: PauseCause | "other";
  /** The job that ran during most of that cause's time. */
  readonly during: BackgroundJob;
  /** The milliseconds of each cause that occurred, longest first. */
  readonly parts: readonly (readonly [cause: PauseCause | "other", ms: number])[];
}

export const minPauseMs = 5;
const slotCount = 2 ** 15;
/** A slot holds the cause's position in this list, shifted left by two bits, and the job's position. */
const slotCauses = ["other", ...pauseCauses] as const;

export class Pauses {
  /** Returns the job that is running now. */
  backgroundJob = (): BackgroundJob => "none";
  /** The number of slots that `explain` has read. Tests use it to bound that work. */
  scannedSlots = 0;
  readonly #slots = new Uint8Array(slotCount);
  /** The ring covers the `slotCount` milliseconds before this time. */
  #endMs = 0;
  /** The last period of each cause. A wait that is reported repeatedly is marked only once. */
  readonly #marked = slotCauses.map(() => ({ startMs: 0, endMs: 0 }));
  readonly #totalsMs = slotCauses.map(() => 0);
  readonly #reportedMs = slotCauses.map(() => 0);
  /** How many slots in [start, end) hold each value. An empty range means that the counts are stale. */
  readonly #tally = { start: 0, end: 0, counts: new Int32Array(slotCauses.length << 2) };

  /** Records a wait, unless it is short. A wait that continues may be reported again with a later end. */
  record(cause: PauseCause, startMs: number, endMs: number): void {
    if (endMs - startMs >= minPauseMs) this.mark(cause, startMs, endMs);
  }

  /** Records a part of a longer wait, however short that part is. */
  mark(cause: PauseCause, startMs: number, endMs: number): void {
    const [slots, totalsMs, index] = [this.#slots, this.#totalsMs, slotCauses.indexOf(cause)];
    const end = Math.floor(endMs);
    this.#tally.end = this.#tally.start;
    for (let at = Math.max(this.#endMs, end - slotCount); at < end; at++) slots[at % slotCount] = 0;
    this.#endMs = Math.max(this.#endMs, end);
    const last = this.#marked[index]!;
    const start = this.#slotOf(startMs < last.startMs ? startMs : Math.max(startMs, last.endMs));
    this.#marked[index] = { startMs, endMs };
    const value = (index << 2) | backgroundJobs.indexOf(this.backgroundJob());
    for (let at = start; at < end; at++) {
      const outer = slots[at % slotCount]! >> 2;
      if (outer >= index) continue;
      slots[at % slotCount] = value;
      totalsMs[outer]! -= 1;
      totalsMs[index]! += 1;
    }
  }

  /**
   * Returns the total time of a cause. The value never decreases. If an inner cause takes over time
   * that has already been reported, the value stays level until new pauses have made up for it.
   */
  totalMs(cause: PauseCause): number {
    const index = slotCauses.indexOf(cause);
    this.#reportedMs[index] = Math.max(this.#reportedMs[index]!, this.#totalsMs[index]!);
    return this.#reportedMs[index];
  }

  /** Divides a period among the causes. */
  explain(startMs: number, endMs: number): PauseExplanation {
    const start = this.#slotOf(startMs);
    const end = Math.max(start, Math.min(Math.floor(endMs), this.#endMs));
    const counts = this.#countSlots(start, end);
    const parts = slotCauses.map((cause, index) => {
      const jobsMs = backgroundJobs.map((_, job) => counts[(index << 2) | job]!);
      return { cause, jobsMs, ms: jobsMs.reduce((sum, ms) => sum + ms) };
    });
    // The time outside the ring has no known cause.
    parts[0]!.ms += Math.floor(endMs) - Math.floor(startMs) - (end - start);
    const { cause, jobsMs } = parts.sort((a, b) => b.ms - a.ms)[0]!;
    return {
      cause,
      during: backgroundJobs[jobsMs.indexOf(Math.max(...jobsMs))]!,
      parts: parts.filter(({ ms }) => ms > 0).map((part) => [part.cause, part.ms]),
    };
  }

  /** Moves the tally to [start, end) and returns its counts. */
  #countSlots(start: number, end: number): Int32Array {
    const tally = this.#tally;
    if (Math.min(end, tally.end) <= Math.max(start, tally.start)) {
      tally.counts.fill(0);
      tally.start = tally.end = start;
    }
    while (tally.start > start) this.#countSlot(--tally.start, 1);
    while (tally.end < end) this.#countSlot(tally.end++, 1);
    while (tally.start < start) this.#countSlot(tally.start++, -1);
    while (tally.end > end) this.#countSlot(--tally.end, -1);
    return tally.counts;
  }

  #countSlot(at: number, change: 1 | -1): void {
    this.scannedSlots++;
    this.#tally.counts[this.#slots[at % slotCount]!]! += change;
  }

  /** Returns the millisecond of `timeMs`, or the oldest one in the ring if that is later. */
  #slotOf(timeMs: number): number {
    return Math.max(Math.floor(timeMs), this.#endMs - slotCount, 0);
  }
}
