// A balancer of the user's own, kept from harming the channel: it is called while connections are being read. When it
// throws, calls fail with the reason until it works again, instead of waiting for what nobody does any more.

import { AsyncResource } from "node:async_hooks";
import type { Subchannel } from "../client/subchannel.ts";
import type { CallOptions } from "../types.ts";
import type { Balancer, PickedCall } from "./balancer.ts";

const states: readonly unknown[] = ["IDLE", "CONNECTING", "READY", "TRANSIENT_FAILURE"];

const caller = Symbol("caller");

type MarkedOptions = CallOptions & { readonly [caller]?: AsyncResource };

/** Has such a balancer pick in the current asynchronous context, also when the call has waited or is made again. */
export function pickedInCallersContext(options: CallOptions): MarkedOptions {
  return { ...options, [caller]: new AsyncResource("PortalCall", { requireManualDestroy: true }) };
}

export class GuardedBalancer implements Balancer {
  readonly #balancer: Balancer;
  #failure: unknown;

  constructor(balancer: Balancer) {
    this.#balancer = balancer;
  }

  get state(): Balancer["state"] {
    if (this.#failure !== undefined) return "TRANSIENT_FAILURE";
    let state: Balancer["state"] = "TRANSIENT_FAILURE";
    this.#guard(() => {
      state = this.#balancer.state;
      if (!states.includes(state)) throw new TypeError(`its state is ${state}`);
    });
    return this.#failure === undefined ? state : "TRANSIENT_FAILURE";
  }

  update(subchannels: readonly Subchannel[]): void {
    this.#takeNews(() => this.#balancer.update(subchannels));
  }

  connect(): void {
    this.#guard(() => this.#balancer.connect());
  }

  /** Throws what the balancer has thrown, now or before. */
  pick(call: PickedCall): Subchannel | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    const context = (call.options as MarkedOptions)[caller];
    if (context === undefined) return this.#balancer.pick(call);
    return context.runInAsyncScope(this.#balancer.pick, this.#balancer, call);
  }

  onSubchannelChange(subchannel: Subchannel): void {
    this.#takeNews(() => this.#balancer.onSubchannelChange(subchannel));
  }

  stop(): void {
    this.#guard(() => this.#balancer.stop());
  }

  /** Something has changed: when that goes well, the balancer works again. */
  #takeNews(step: () => void): void {
    this.#failure = undefined;
    this.#guard(step);
  }

  #guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#failure = error ?? new Error("it failed without a reason");
    }
  }
}
