// Records the recent state changes of a channel or subchannel, to help diagnose failing calls. The
// history is bounded and is written only when the state changes.

import type { Clock } from "../../../io/time/clock.ts";
import type { ChannelState } from "../client-types.ts";

export interface StateChange {
  readonly state: ChannelState;
  readonly at: Date;
  /** The error that caused the change, or "" if there was none. */
  readonly error: string;
}

export interface StateHistoryStatistics {
  readonly createdAt: Date;
  /** Total number of state changes since `createdAt`, including those no longer in `lastStates`. */
  readonly stateChanges: number;
  /** The most recent state changes, oldest first. */
  readonly lastStates: readonly StateChange[];
}

const maxChanges = 20;

export class StateHistory {
  readonly #clock: Clock;
  readonly #createdAt: Date;
  readonly #lastStates: StateChange[] = [];
  #stateChanges = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#createdAt = new Date(clock.wallNow());
  }

  add(state: ChannelState, error: string): void {
    this.#stateChanges++;
    this.#lastStates.push({ state, at: new Date(this.#clock.wallNow()), error });
    if (this.#lastStates.length > maxChanges) this.#lastStates.shift();
  }

  statistics(): StateHistoryStatistics {
    return {
      createdAt: this.#createdAt,
      stateChanges: this.#stateChanges,
      lastStates: [...this.#lastStates],
    };
  }
}
