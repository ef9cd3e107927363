// The time in which the ends of leases are stored. A process's clock begins anew with each start; the timeline goes on
// from an anchor in the database, by as much as has surely passed since. Clocks of different members are never compared.
// Invariant: it runs no faster than real time, so what it gets wrong makes leases longer.

/** What the clocks of a member show at one moment, in milliseconds. */
export interface ClockReading {
  readonly memberId: bigint;
  /** Monotonic, of this process. */
  readonly nowMs: number;
  readonly wallMs: number;
  /** Since the machine was started. */
  readonly uptimeMs: number;
}

interface Anchor {
  readonly member: string;
  readonly timeMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number;
}

/** Another member that gets this database goes on from the anchor, so it must not be much older than any end. */
const anchorAgeMsMax = 500;

export class LeaseTimeline {
  readonly #read: () => ClockReading;
  /** From the process's clock to the timeline. */
  readonly #offsetMs: number;
  #anchoredMs = Number.NEGATIVE_INFINITY;

  constructor(row: Buffer | undefined, read: () => ClockReading) {
    this.#read = read;
    const reading = read();
    const anchor = row && (JSON.parse(row.toString()) as Anchor);
    this.#offsetMs = (anchor ? anchor.timeMs + passedMs(anchor, reading) : 0) - reading.nowMs;
  }

  toStored(ms: number): number {
    return Math.ceil(ms + this.#offsetMs);
  }

  fromStored(ms: number): number {
    return ms - this.#offsetMs;
  }

  /** The row to be stored together with a time; undefined while the last one will do. */
  dueAnchor(atMs: number): Buffer | undefined {
    if (atMs - this.#anchoredMs < anchorAgeMsMax) return undefined;
    this.#anchoredMs = atMs;
    const { memberId, nowMs, wallMs, uptimeMs } = this.#read();
    const anchor: Anchor = {
      member: String(memberId),
      timeMs: nowMs + this.#offsetMs,
      wallMs,
      uptimeMs,
    };
    return Buffer.from(JSON.stringify(anchor));
  }
}

/** A wall clock may have been set forward; uptime can not, but begins anew with the machine. */
function passedMs(anchor: Anchor, { memberId, wallMs, uptimeMs }: ClockReading): number {
  if (anchor.member !== String(memberId)) return 0;
  const byUptime = uptimeMs >= anchor.uptimeMs ? uptimeMs - anchor.uptimeMs : uptimeMs;
  return Math.max(0, Math.min(byUptime, wallMs - anchor.wallMs));
}
