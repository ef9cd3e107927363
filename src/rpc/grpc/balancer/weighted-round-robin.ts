// The weighted_round_robin picker, which picks each ready subchannel in proportion to its weight.
// Each visit adds a subchannel's weight to its credit. Once the credit reaches the largest weight,
// the subchannel takes the call and that amount is deducted. This interleaves the endpoints evenly,
// and with equal weights every visit is a pick.

import type { Subchannel } from "../client/subchannel.ts";
import type { Picker } from "./spread-balancer.ts";

interface Entry {
  readonly subchannel: Subchannel;
  readonly weight: number;
  credit: number;
}

export class WeightedRoundRobin implements Picker {
  readonly #random: () => number;
  readonly #weightOf: (subchannel: Subchannel) => number;
  #entries: readonly Entry[] = [];
  #maxWeight = 1;
  #index = 0;

  /** The default weights are those that the resolver reports. */
  constructor(random: () => number, weightOf = ({ traits }: Subchannel) => traits.weight) {
    this.#weightOf = weightOf;
    this.#random = random;
  }

  update(ready: readonly Subchannel[]): void {
    const before = new Map(this.#entries.map((entry) => [entry.subchannel, entry]));
    this.#maxWeight = ready.reduce(
      (max, subchannel) => Math.max(max, this.#weightOf(subchannel)),
      0,
    );
    // Raise tiny weights to a thousandth of the largest. Otherwise one pick could need too many
    // visits.
    const minWeight = this.#maxWeight / 1_000;
    this.#entries = ready.map((subchannel) => {
      const weight = Math.max(minWeight, this.#weightOf(subchannel));
      const credit = before.get(subchannel)?.credit ?? this.#random() * this.#maxWeight;
      return { subchannel, weight, credit: Math.min(credit, this.#maxWeight) };
    });
  }

  pick(): Subchannel | undefined {
    const entries = this.#entries;
    let isAnyUsable = false;
    for (let visits = 0; visits < entries.length || isAnyUsable; visits++) {
      this.#index = (this.#index + 1) % entries.length;
      const entry = entries[this.#index] as Entry;
      if (!entry.subchannel.isUsable) continue;
      isAnyUsable = true;
      entry.credit += entry.weight;
      if (entry.credit < this.#maxWeight) continue;
      entry.credit -= this.#maxWeight;
      return entry.subchannel;
    }
    return undefined;
  }
}
