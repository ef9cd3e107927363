// Stays with one endpoint. It tries them in order, starting the next before the last attempt has failed
// when that takes long, and begins again when the one that it has is lost or not in the list any more.

import type { Timer } from "../../../io/time/clock.ts";
import type { Subchannel } from "../client/subchannel.ts";
import type { Balancer, BalancerWorld } from "./balancer.ts";

/** How long one attempt may take before the next endpoint is tried beside it. */
const attemptDelayMs = 250;

export class PickFirst implements Balancer {
  readonly #isShuffled: boolean;
  readonly #world: BalancerWorld;
  #subchannels: readonly Subchannel[] = [];
  #state: Balancer["state"] = "IDLE";
  #selected: Subchannel | undefined;
  /** The next to try in this pass. */
  #next = 0;
  #timer: Timer | undefined;

  /** `isShuffled`: in an order by chance, so that many clients spread over the endpoints. */
  constructor(isShuffled: boolean, world: BalancerWorld) {
    this.#isShuffled = isShuffled;
    this.#world = world;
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
    const isHopeless = subchannels.every((one) => one.isFailing);
    this.#state = isHopeless ? "TRANSIENT_FAILURE" : "CONNECTING";
    this.#begin();
  }

  pick(): Subchannel | undefined {
    const selected = this.#selected;
    return selected?.isUsable ? selected : undefined;
  }

  connect(): void {
    if (this.#state !== "IDLE") return;
    this.#state = "CONNECTING";
    this.#begin();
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
        // Its backoff is over: as long as nothing works, all are tried again and again.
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

  #begin(): void {
    this.#next = 0;
    // Another balancer may have connected it.
    const ready = this.#subchannels.find((one) => one.isUsable);
    if (ready !== undefined) return this.#onReady(ready);
    // After a failure all that can be tried are tried at once.
    if (this.#state === "TRANSIENT_FAILURE") for (const one of this.#subchannels) one.connect();
    else this.#tryNext();
  }

  #tryNext(): void {
    this.#timer?.cancel();
    while (this.#next < this.#subchannels.length) {
      const subchannel = this.#subchannels[this.#next++] as Subchannel;
      if (subchannel.state !== "IDLE") continue;
      if (this.#next < this.#subchannels.length) {
        this.#timer = this.#world.clock.setTimer(attemptDelayMs, () => this.#tryNext(), {
          unref: true,
        });
      }
      subchannel.connect();
      return;
    }
    const isTrying = this.#subchannels.some((one) => one.state === "CONNECTING");
    if (isTrying) return;
    this.#state = "TRANSIENT_FAILURE";
    // Those whose backoff ended while another was being tried will not say so again.
    for (const one of this.#subchannels) one.connect();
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
      const other = Math.floor(this.#world.random() * (i + 1));
      [list[i], list[other]] = [list[other] as Subchannel, list[i] as Subchannel];
    }
    return list;
  }
}
