// Detects that the store is down, hangs or has lost its quorum. A watch cannot reveal that, because the
// client resumes it silently. The probe repeats a linearizable read, with at most one in flight.

import type { Clock } from "../../../io/time/clock.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { isAuthError } from "../../shared/store/auth-errors.ts";
import type { Store } from "../../shared/store/store.ts";

const intervalMs = 2_000;
/** A watch outlives its token. Reads are rare after that, because each refusal is audited. */
const refusedIntervalMs = 30_000;
/** This outlasts an ordinary election. */
const timeoutMs = 5_000;

export class StoreProbe {
  readonly #store: Store;
  readonly #clock: Clock;
  #startedAt: number | undefined;
  #dueAt = Number.NEGATIVE_INFINITY;
  #failure: unknown;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** The reason why the store is unavailable, or undefined while it responds. */
  get failure(): unknown {
    return this.#failure;
  }

  /** Starts a read if one is due, and notes one that is overdue. Call it about once a second. */
  poll(): void {
    const now = this.#clock.now();
    if (this.#startedAt === undefined) {
      if (now >= this.#dueAt) void this.#read();
    } else if (now - this.#startedAt >= timeoutMs) {
      this.#failure ??= new Error(`a read got no response within ${timeoutMs / 1000} s`);
    }
  }

  async #read(): Promise<void> {
    this.#startedAt = this.#clock.now();
    this.#dueAt = this.#startedAt + intervalMs;
    try {
      await this.#store.readKeys([prefixes.drains]);
      this.#failure = undefined;
    } catch (error) {
      this.#failure = isAuthError(error) ? undefined : error;
      if (isAuthError(error)) this.#dueAt = this.#startedAt + refusedIntervalMs;
    }
    this.#startedAt = undefined;
  }
}
