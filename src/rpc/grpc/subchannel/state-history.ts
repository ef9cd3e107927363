// Records the recent state changes of a channel or subchannel, to help diagnose failing calls. The
// history is bounded and is written only when the state changes.

import type { Clock } from "../../../io/time/clock.ts";
import type { ChannelState } from "../client-types.ts";

/** One transition in the connectivity of a channel or subchannel. */
export interface StateChange {
  /** The state that was entered. */
  readonly state: ChannelState;
  /** When the transition happened. */
  readonly at: Date;
  /** The error that caused the change, or "" if there was none. */
  readonly error: string;
}

/** The recent connectivity of a channel or subchannel, which helps to diagnose failing calls. */
export interface StateHistoryStatistics {
  /** When the channel or subchannel was created. */
  readonly createdAt: Date;
  /** Total number of state changes since `createdAt`, including those no longer in `lastStates`. */
  readonly stateChanges: number;
  /** The most recent state changes, oldest first. */
  readonly lastStates: readonly StateChange[];
}

const maxChanges = 20;

/** Records the last 20 state changes of a channel or subchannel. */
export class StateHistory {
  readonly #clock: Clock;
  readonly #createdAt: Date;
  readonly #lastStates: StateChange[] = [];
  #stateChanges = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#createdAt = new Date(clock.wallNow());
  }

  /** Records a change at the current time, and drops the oldest one if the history is full. */
  add(state: ChannelState, error: string): void {
    this.#stateChanges++;
    this.#lastStates.push({ state, at: new Date(this.#clock.wallNow()), error });
    if (this.#lastStates.length > maxChanges) this.#lastStates.shift();
  }

  /** Returns a copy of the history. */
  statistics(): StateHistoryStatistics {
    return {
      createdAt: this.#createdAt,
      stateChanges: this.#stateChanges,
      lastStates: [...this.#lastStates],
    };
  }
}
