// When a record in a file expires. A wall clock may be set by days, so the file also says it on the clock that all processes of
// a machine share, which nobody can set. After a restart, and on another machine, the wall clock counts.

import { readBootId } from "../../io/process/process-table.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { uptimeMs } from "../../io/time/suspend-aware-clock.ts";

/** As the file has it; empty for what never expires. */
export interface Expiry {
  /** Milliseconds since 1970. */
  readonly expiresAtMs?: number;
  readonly machine?: {
    /** Of the machine's start from which it counts. */
    readonly bootId: string;
    readonly expiresAtMs: number;
  };
}

export class FileExpiry {
  readonly #clock: Clock;
  #bootId: Promise<string | undefined> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async after(ttlMs: number | undefined): Promise<Expiry> {
    if (ttlMs === undefined) return {};
    const bootId = await this.#readBootId();
    const expiresAtMs = this.#clock.wallNow() + ttlMs;
    if (bootId === undefined) return { expiresAtMs };
    return { expiresAtMs, machine: { bootId, expiresAtMs: uptimeMs() + ttlMs } };
  }

  async isOver({ expiresAtMs = Number.POSITIVE_INFINITY, machine }: Expiry): Promise<boolean> {
    if (machine !== undefined && machine.bootId === (await this.#readBootId())) {
      return machine.expiresAtMs <= uptimeMs();
    }
    return expiresAtMs <= this.#clock.wallNow();
  }

  /** Undefined where the system tells none, and where the time is not the machine's. */
  #readBootId(): Promise<string | undefined> {
    this.#bootId ??=
      this.#clock === systemClock
        ? readBootId().catch(() => undefined)
        : Promise.resolve(undefined);
    return this.#bootId;
  }
}
