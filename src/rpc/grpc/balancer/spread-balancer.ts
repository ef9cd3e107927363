// Connects to all endpoints, again whenever one is lost, and leaves the choice to a picker. It is READY
// with the first connection, and in TRANSIENT_FAILURE from when all have failed until one works.

import type { Subchannel } from "../client/subchannel.ts";
import type { Balancer, PickedCall } from "./balancer.ts";

export interface Picker {
  /** Comes before the first `pick` and whenever one of the lists or a weight has changed. */
  update(ready: readonly Subchannel[], all: readonly Subchannel[]): void;
  /** A subchannel that `isUsable`, or undefined when the call has to wait. Only called while one is ready. */
  pick(call: PickedCall): Subchannel | undefined;
}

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

  /** @deprecated Use `update` of a Picker to hear of changes, or call this through the type Balancer. */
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
    const ready = all.filter((one) => one.state === "READY");
    this.#readyCount = ready.length;
    this.#picker.update(ready, all);
    if (ready.length > 0) this.#state = "READY";
    else this.#state = all.every((one) => one.isFailing) ? "TRANSIENT_FAILURE" : "CONNECTING";
  }
}
