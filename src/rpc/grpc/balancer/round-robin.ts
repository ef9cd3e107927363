// The round_robin picker, which picks each ready subchannel in turn.

import type { Subchannel } from "../client/subchannel.ts";
import type { Picker } from "./spread-balancer.ts";

export class RoundRobin implements Picker {
  #ready: readonly Subchannel[] = [];
  #index: number;

  /**
   * Starts at a random position, so that clients that start together do not all pick the same
   * endpoint first.
   */
  constructor(random: () => number) {
    this.#index = Math.floor(random() * 0x1_0000);
  }

  update(ready: readonly Subchannel[]): void {
    this.#ready = ready;
  }

  pick(): Subchannel | undefined {
    const ready = this.#ready;
    for (let i = 0; i < ready.length; i++) {
      this.#index = (this.#index + 1) % ready.length;
      const subchannel = ready[this.#index] as Subchannel;
      if (subchannel.isUsable) return subchannel;
    }
    return undefined;
  }
}
