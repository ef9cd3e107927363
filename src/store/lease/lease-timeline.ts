// The time in which the ends of leases are stored. A process's clock begins anew with each start; the timeline goes on
// from an anchor in the database, by as much as has surely passed since. Clocks of different members are never compared.
// Invariant: it runs no faster than real time, so what it gets wrong makes leases longer.

/** What the clocks of a member show at one moment, in milliseconds. */
export interface Moment {
  readonly memberId: bigint;
  readonly wallMs: number;
  /** Since the machine was started. */
  readonly uptimeMs: number;
}

export interface ClockReading extends Moment {
  /** Monotonic, of this process. */
  readonly nowMs: number;
}

interface Anchor {
  readonly member: string;
  readonly timeMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number;
}

/** Another member that gets this database goes on from the anchor, so it must not be much older than any end. */
const maxAnchorAgeMs = 500;

export class LeaseTimeline {
  readonly #read: () => ClockReading;
  /** From the process's clock to the timeline. */
  readonly #offsetMs: number;
  readonly #opened: ClockReading;
  #anchoredMs = Number.NEGATIVE_INFINITY;

  constructor(row: Buffer | undefined, read: () => ClockReading) {
    this.#read = read;
    const reading = read();
    const anchor = row && (JSON.parse(row.toString()) as Anchor);
    const timeMs =
      anchor && anchor.timeMs + passedMs({ ...anchor, memberId: BigInt(anchor.member) }, reading);
    this.#offsetMs = (timeMs ?? 0) - reading.nowMs;
    this.#opened = reading;
  }

  toStored(ms: number): number {
    return Math.max(0, Math.ceil(ms + this.#offsetMs));
  }

  fromStored(ms: number): number {
    return ms - this.#offsetMs;
  }

  /** A moment from before this process, by its clock; undefined for any other. */
  whenWas(moment: Moment): number | undefined {
    const agoMs = passedMs(moment, this.#opened);
    // The wall clock may have been set back since the start.
    const isOwn =
      moment.uptimeMs >= this.#opened.uptimeMs && moment.uptimeMs <= this.#read().uptimeMs;
    return agoMs > 0 && !isOwn ? this.#opened.nowMs - agoMs : undefined;
  }

  /** The row to be stored together with a time; undefined while the last one will do. */
  dueAnchor(atMs: number): Buffer | undefined {
    if (atMs - this.#anchoredMs < maxAnchorAgeMs) return undefined;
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
function passedMs(since: Moment, { memberId, wallMs, uptimeMs }: Moment): number {
  if (since.memberId !== memberId) return 0;
  const byUptime = uptimeMs >= since.uptimeMs ? uptimeMs - since.uptimeMs : uptimeMs;
  return Math.max(0, Math.min(byUptime, wallMs - since.wallMs));
}
