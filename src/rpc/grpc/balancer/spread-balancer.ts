// A balancer that connects to every endpoint, reconnects whenever a connection is lost, and lets a
// picker choose among the connections. It is READY as soon as one subchannel is. Once all
// subchannels have failed, it stays in TRANSIENT_FAILURE until one connects.

import type { Subchannel } from "../subchannel/subchannel.ts";
import type { Balancer, PickedCall } from "./balancer.ts";

/**
 * Chooses among the connections of a `SpreadBalancer`. It is the simplest way to write a policy.
 */
export interface Picker {
  /** Called before the first `pick`, and whenever either list or a weight changes. */
  update(ready: readonly Subchannel[], all: readonly Subchannel[]): void;
  /**
   * Returns a subchannel whose `isUsable` is true, or undefined to queue the call. Called only
   * while at least one subchannel is ready.
   */
  pick(call: PickedCall): Subchannel | undefined;
}

/** A balancer that connects to every endpoint and lets a picker choose one for each call. */
export class SpreadBalancer implements Balancer {
  readonly #picker: Picker;
  #subchannels: readonly Subchannel[] = [];
  #readyCount = 0;
  #state: Balancer["state"] = "IDLE";

  constructor(picker: Picker) {
    this.#picker = picker;
  }

  get state(): Balancer["state"] {
    return this.#state;
  }

  update(subchannels: readonly Subchannel[]): void {
    this.#subchannels = subchannels;
    if (this.#state === "IDLE") return;
    this.#refresh();
    for (const subchannel of subchannels) subchannel.connect();
  }

  connect(): void {
    if (this.#state !== "IDLE") return;
    this.#state = "CONNECTING";
    for (const subchannel of this.#subchannels) subchannel.connect();
    this.#refresh();
  }

  pick(call: PickedCall): Subchannel | undefined {
    return this.#readyCount === 0 ? undefined : this.#picker.pick(call);
  }

  /**
   * @deprecated Use a Picker's `update` to observe changes, or call this method through the
   * Balancer type.
   */
  onSubchannelChange(subchannel: Subchannel): void {
    if (this.#state === "IDLE") return;
    this.#refresh();
    if (subchannel.state === "IDLE") subchannel.connect();
  }

  stop(): void {
    this.#state = "IDLE";
    this.#readyCount = 0;
  }

  #refresh(): void {
    const all = this.#subchannels;
    const ready = all.filter((subchannel) => subchannel.state === "READY");
    this.#readyCount = ready.length;
    this.#picker.update(ready, all);
    if (ready.length > 0) this.#state = "READY";
    else
      this.#state = all.every((subchannel) => subchannel.isFailing)
        ? "TRANSIENT_FAILURE"
        : "CONNECTING";
  }
}
