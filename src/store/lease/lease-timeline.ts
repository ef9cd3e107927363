// The time scale on which lease deadlines are stored. A process's monotonic clock restarts with the
// process, so the database holds an anchor that pairs a timeline value with the member's wall clock
// and uptime. After a restart, the timeline continues from the anchor plus the time that has
// certainly elapsed. Clocks of different members are never compared.
//
// Invariant: the timeline never runs faster than real time, so any error lengthens leases instead
// of shortening them.
//
// There is one deliberate exception. Only the wall clock knows how long a machine was switched off.
// An embedded store on a laptop is off most of the time, so its keys would outlive their TTL many
// times over. A standalone member (see `LessorDependencies`) therefore trusts the wall clock across a
// reboot. While the machine stays up, a jump of that clock still shortens no lease.

/** The readings of a member's clocks at one instant, in milliseconds. */
export interface ClockStamp {
  readonly memberId: bigint;
  readonly wallMs: number;
  /** Time since the machine booted. */
  readonly uptimeMs: number;
}

export interface ClockReading extends ClockStamp {
  /** The process's monotonic clock. */
  readonly nowMs: number;
  /** Set only for a standalone member. It is empty if the system has no such id. */
  readonly bootId?: string | undefined;
}

interface Anchor {
  readonly member: string;
  readonly timeMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number;
  readonly bootId?: string | undefined;
}

/**
 * A member that receives this database resumes the timeline at the anchor, so the anchor's age is
 * added to every lease.
 */
const maxAnchorAgeMs = 500;

export class LeaseTimeline {
  readonly #read: () => ClockReading;
  /** The timeline's value minus the process's monotonic clock. */
  readonly #offsetMs: number;
  readonly #opened: ClockReading;
  readonly #trustsWallClock: boolean;
  #anchoredMs = Number.NEGATIVE_INFINITY;

  constructor(row: Buffer | undefined, read: () => ClockReading) {
    this.#read = read;
    const reading = read();
    const anchor = row && (JSON.parse(row.toString()) as Anchor);
    this.#opened = reading;
    this.#trustsWallClock =
      anchor?.bootId !== undefined &&
      reading.bootId !== undefined &&
      (anchor.bootId !== reading.bootId || reading.uptimeMs < anchor.uptimeMs);
    const timeMs =
      anchor && anchor.timeMs + this.#elapsedMs({ ...anchor, memberId: BigInt(anchor.member) });
    this.#offsetMs = (timeMs ?? 0) - reading.nowMs;
  }

  toStored(ms: number): number {
    return Math.max(0, Math.ceil(ms + this.#offsetMs));
  }

  fromStored(ms: number): number {
    return ms - this.#offsetMs;
  }

  /**
   * Converts a stamp that this member made before the process started to the process's clock.
   * Returns undefined for other stamps.
   */
  toProcessTime(stamp: ClockStamp): number | undefined {
    const agoMs = this.#elapsedMs(stamp);
    // Uptime identifies stamps from this process even if the wall clock has been set back since it
    // started.
    const isFromThisProcess =
      stamp.uptimeMs >= this.#opened.uptimeMs && stamp.uptimeMs <= this.#read().uptimeMs;
    return agoMs > 0 && !isFromThisProcess ? this.#opened.nowMs - agoMs : undefined;
  }

  /**
   * Returns a new anchor row to store with a deadline, or undefined if the stored anchor is recent
   * enough.
   */
  dueAnchor(atMs: number): Buffer | undefined {
    if (atMs - this.#anchoredMs < maxAnchorAgeMs) return undefined;
    this.#anchoredMs = atMs;
    const { memberId, nowMs, wallMs, uptimeMs, bootId } = this.#read();
    const anchor: Anchor = {
      member: String(memberId),
      timeMs: nowMs + this.#offsetMs,
      wallMs,
      uptimeMs,
      bootId,
    };
    return Buffer.from(JSON.stringify(anchor));
  }

  /**
   * Returns a lower bound on the time from a stamp until the timeline was opened. It takes the smaller
   * result of two clocks, because the wall clock can be set forward, while uptime cannot be set but
   * restarts at boot.
   */
  #elapsedMs(since: ClockStamp): number {
    const { memberId, wallMs, uptimeMs } = this.#opened;
    if (since.memberId !== memberId) return 0;
    const byUptime = uptimeMs >= since.uptimeMs ? uptimeMs - since.uptimeMs : uptimeMs;
    const byWallClock = wallMs - since.wallMs;
    return Math.max(0, this.#trustsWallClock ? byWallClock : Math.min(byUptime, byWallClock));
  }
}
