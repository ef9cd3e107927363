// The pickers that spread calls over the ready subchannels, regardless of what a call contains.

import type { Subchannel } from "../subchannel/subchannel.ts";
import type { Picker } from "./spread-balancer.ts";

/** The round_robin picker, which picks each ready subchannel in turn. */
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

interface Entry {
  readonly subchannel: Subchannel;
  readonly weight: number;
  credit: number;
}

/**
 * The weighted_round_robin picker, which picks each ready subchannel in proportion to its weight.
 * Each visit adds a subchannel's weight to its credit. Once the credit reaches the largest weight,
 * the subchannel takes the call and that amount is deducted. This interleaves the endpoints evenly,
 * and with equal weights every visit is a pick.
 */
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

/**
 * The least_request picker, also known as "power of two choices". It samples two or more
 * subchannels at random and picks the one with the fewest calls in flight. This avoids slow and
 * busy endpoints almost as well as comparing all of them, and it keeps many clients from converging
 * on the same endpoint.
 */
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
