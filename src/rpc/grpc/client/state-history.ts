// What a channel, or one of its subchannels, has been through lately: for people who ask why calls fail. The list is
// short, and nothing is written to it while a state lasts.

import type { Clock } from "../../../io/time/clock.ts";
import type { ChannelState } from "../types.ts";

export interface StateChange {
  readonly state: ChannelState;
  readonly at: Date;
  /** What had gone wrong; "" when nothing had. */
  readonly error: string;
}

export interface StateHistoryStatistics {
  readonly createdAt: Date;
  /** Since then, also those that `lastStates` has no more. */
  readonly stateChanges: number;
  /** The latest at the end. */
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
