// The least_request picker, also known as "power of two choices". It samples two or more
// subchannels at random and picks the one with the fewest calls in flight. This avoids slow and
// busy endpoints almost as well as comparing all of them, and it keeps many clients from converging
// on the same endpoint.

import type { Subchannel } from "../client/subchannel.ts";
import type { Picker } from "./spread-balancer.ts";

export class LeastRequest implements Picker {
  readonly #choices: number;
  readonly #random: () => number;
  #ready: readonly Subchannel[] = [];

  constructor(choices: number, random: () => number) {
    this.#choices = choices;
    this.#random = random;
  }

  update(ready: readonly Subchannel[]): void {
    this.#ready = ready;
  }

  pick(): Subchannel | undefined {
    const ready = this.#ready;
    const count = ready.length;
    let best: Subchannel | undefined;
    let fewest = Number.POSITIVE_INFINITY;
    let index = Math.floor(this.#random() * count);
    for (let i = 0; i < this.#choices; i++) {
      const subchannel = ready[index] as Subchannel;
      const calls = subchannel.session?.activeStreams ?? 0;
      if (calls < fewest && subchannel.isUsable) {
        best = subchannel;
        fewest = calls;
      }
      // Sample any subchannel except the previous one.
      index = (index + 1 + Math.floor(this.#random() * (count - 1))) % count;
    }
    return best ?? ready.find((candidate) => candidate.isUsable);
  }
}
