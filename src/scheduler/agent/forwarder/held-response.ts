// Delays a text response for a moment, so that Caddy 2.6 can compress it. That version may compress
// only a complete body (front-door/rule-routes.ts), but many servers write the head and the body
// separately, and a large body takes several reads.

import type { Connection } from "../../../io/net/network.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Spool } from "./spool.ts";

export interface HeldResponseDependencies {
  /** It must be empty. It collects the body, and sends nothing until the release. */
  readonly toClient: Spool;
  readonly clock: Clock;
  readonly headOf: (isComplete: boolean) => string;
  /** Called when the caller must call `release`. */
  readonly onTimeout: () => void;
}

export const maxHeldResponseBytes = 4 * 1024 * 1024;
const maxDelayMs = 100;

export class HeldResponse {
  readonly #dependencies: HeldResponseDependencies;
  readonly #client: Connection | undefined;
  readonly #timer: Timer;

  constructor(dependencies: HeldResponseDependencies) {
    const { toClient, clock, onTimeout } = dependencies;
    this.#dependencies = dependencies;
    this.#client = toClient.target;
    this.#timer = clock.setTimer(maxDelayMs, onTimeout);
    toClient.target = undefined;
    toClient.mayGrow = true;
  }

  /** Puts the head before the collected bytes, and lets the spool send them. Call it once. */
  release(isComplete: boolean): void {
    const { toClient, headOf } = this.#dependencies;
    this.#timer.cancel();
    toClient.prepend(headOf(isComplete));
    toClient.target = this.#client;
  }
}
