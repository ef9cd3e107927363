// Computes the expiry of FileStore records. The wall clock can jump by days, so a record also
// stores its expiry in system uptime, which all processes share and which cannot be set. The wall
// clock applies after a reboot and on other machines.

import { unixTable } from "../../io/process/unix-table.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { uptimeMs } from "../../io/time/suspend-aware-clock.ts";

/** The expiry as stored in the file. It is empty if the record never expires. */
export interface Expiry {
  /** The expiry time, in milliseconds since the Unix epoch. */
  readonly expiresAtMs?: number;
  readonly machine?: {
    /** Identifies the boot that the uptime is counted from. */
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

  async hasExpired({ expiresAtMs = Number.POSITIVE_INFINITY, machine }: Expiry): Promise<boolean> {
    if (machine !== undefined && machine.bootId === (await this.#readBootId())) {
      return machine.expiresAtMs <= uptimeMs();
    }
    return expiresAtMs <= this.#clock.wallNow();
  }

  /** Returns undefined if the system has no boot id or a custom clock is in use. */
  #readBootId(): Promise<string | undefined> {
    this.#bootId ??=
      this.#clock === systemClock && unixTable !== undefined
        ? unixTable.bootId().catch(() => undefined)
        : Promise.resolve(undefined);
    return this.#bootId;
  }
}
