// The weighted_round_robin picker, which picks each ready subchannel in proportion to its weight.
// Each visit adds a subchannel's weight to its credit. Once the credit reaches the largest weight,
// the subchannel takes the call and that amount is deducted. This interleaves the endpoints evenly,
// and with equal weights every visit is a pick.

import type { Subchannel } from "../client/subchannel.ts";
import type { Picker } from "./spread-balancer.ts";

interface Account {
  readonly subchannel: Subchannel;
  readonly weight: number;
  saved: number;
}

export class WeightedRoundRobin implements Picker {
  readonly #random: () => number;
  #accounts: readonly Account[] = [];
  #heaviest = 1;
  #turn = 0;

  constructor(random: () => number) {
    this.#random = random;
  }

  update(ready: readonly Subchannel[]): void {
    const before = new Map(this.#accounts.map((account) => [account.subchannel, account]));
    this.#heaviest = ready.reduce((most, one) => Math.max(most, one.traits.weight), 0);
    // Raise tiny weights to a thousandth of the largest. Otherwise one pick could need too many
    // visits.
    const least = this.#heaviest / 1_000;
    this.#accounts = ready.map((subchannel) => {
      const weight = Math.max(least, subchannel.traits.weight);
      const saved = before.get(subchannel)?.saved ?? this.#random() * this.#heaviest;
      return { subchannel, weight, saved: Math.min(saved, this.#heaviest) };
    });
  }

  pick(): Subchannel | undefined {
    const accounts = this.#accounts;
    let isAnyUsable = false;
    for (let visits = 0; visits < accounts.length || isAnyUsable; visits++) {
      this.#turn = (this.#turn + 1) % accounts.length;
      const account = accounts[this.#turn] as Account;
      if (!account.subchannel.isUsable) continue;
      isAnyUsable = true;
      account.saved += account.weight;
      if (account.saved < this.#heaviest) continue;
      account.saved -= this.#heaviest;
      return account.subchannel;
    }
    return undefined;
  }
}
