// The pick_first balancer, which sends all calls to one endpoint. It tries the endpoints in order,
// and starts the next attempt in parallel if the current one is slow (Happy Eyeballs). It starts
// over when the selected endpoint loses its connection or leaves the resolver's list.

import type { Timer } from "../../../io/time/clock.ts";
import type { Subchannel } from "../subchannel/subchannel.ts";
import type { Balancer, BalancerWorld } from "./balancer.ts";

/** How long a connection attempt may take before the next endpoint is tried in parallel. */
const attemptDelayMs = 250;

export class PickFirst implements Balancer {
  readonly #isShuffled: boolean;
  readonly #dependencies: BalancerWorld;
  #subchannels: readonly Subchannel[] = [];
  #state: Balancer["state"] = "IDLE";
  #selected: Subchannel | undefined;
  /** Index of the next subchannel to try in this pass. */
  #next = 0;
  #timer: Timer | undefined;

  /**
   * If `isShuffled` is true, the endpoints are tried in random order, which spreads many clients
   * across them.
   */
  constructor(isShuffled: boolean, dependencies: BalancerWorld) {
    this.#isShuffled = isShuffled;
    this.#dependencies = dependencies;
  }

  get state(): Balancer["state"] {
    return this.#state;
  }

  update(subchannels: readonly Subchannel[]): void {
    this.#subchannels = this.#isShuffled ? this.#shuffled(subchannels) : subchannels;
    if (this.#state === "IDLE") return;
    if (this.#selected !== undefined) {
      if (subchannels.includes(this.#selected)) return;
      this.#selected = undefined;
    }
    const allFailing = subchannels.every((candidate) => candidate.isFailing);
    this.#state = allFailing ? "TRANSIENT_FAILURE" : "CONNECTING";
    this.#startPass();
  }

  pick(): Subchannel | undefined {
    const selected = this.#selected;
    return selected?.isUsable ? selected : undefined;
  }

  connect(): void {
    if (this.#state !== "IDLE") return;
    this.#state = "CONNECTING";
    this.#startPass();
  }

  onSubchannelChange(subchannel: Subchannel): void {
    switch (subchannel.state) {
      case "READY":
        this.#onReady(subchannel);
        break;
      case "TRANSIENT_FAILURE":
        if (subchannel === this.#selected) this.#onSelectedLost();
        else if (this.#state === "CONNECTING") this.#tryNext();
        break;
      case "IDLE":
        if (subchannel === this.#selected) this.#onSelectedLost();
        // The subchannel's backoff has ended. Keep retrying every endpoint until one connects.
        else if (this.#state === "TRANSIENT_FAILURE") subchannel.connect();
        break;
      default:
    }
  }

  stop(): void {
    this.#timer?.cancel();
    this.#selected = undefined;
    this.#state = "IDLE";
  }

  #startPass(): void {
    this.#next = 0;
    // The channel's previous balancer may have left a subchannel connected.
    const ready = this.#subchannels.find((candidate) => candidate.isUsable);
    if (ready !== undefined) return this.#onReady(ready);
    // After a failed pass, all idle subchannels connect in parallel.
    if (this.#state === "TRANSIENT_FAILURE")
      for (const candidate of this.#subchannels) candidate.connect();
    else this.#tryNext();
  }

  #tryNext(): void {
    this.#timer?.cancel();
    while (this.#next < this.#subchannels.length) {
      const subchannel = this.#subchannels[this.#next++] as Subchannel;
      if (subchannel.state !== "IDLE") continue;
      if (this.#next < this.#subchannels.length) {
        this.#timer = this.#dependencies.clock.setTimer(attemptDelayMs, () => this.#tryNext(), {
          unref: true,
        });
      }
      subchannel.connect();
      return;
    }
    const isConnecting = this.#subchannels.some((candidate) => candidate.state === "CONNECTING");
    if (isConnecting) return;
    this.#state = "TRANSIENT_FAILURE";
    // A subchannel whose backoff ended during the pass will not report IDLE again, so connect it
    // now.
    for (const candidate of this.#subchannels) candidate.connect();
  }

  #onReady(subchannel: Subchannel): void {
    if (this.#selected !== undefined) return;
    this.#timer?.cancel();
    this.#selected = subchannel;
    this.#state = "READY";
    for (const other of this.#subchannels) if (other !== subchannel) other.disconnect();
  }

  #onSelectedLost(): void {
    this.#selected = undefined;
    this.#state = "IDLE";
  }

  #shuffled(subchannels: readonly Subchannel[]): readonly Subchannel[] {
    const list = [...subchannels];
    for (let i = list.length - 1; i > 0; i--) {
      const other = Math.floor(this.#dependencies.random() * (i + 1));
      [list[i], list[other]] = [list[other] as Subchannel, list[i] as Subchannel];
    }
    return list;
  }
}
