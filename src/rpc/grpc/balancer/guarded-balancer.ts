// Wraps a custom balancer so that its exceptions cannot break the channel, which calls it while
// handling socket events. After the balancer throws, calls fail with that error until an update
// succeeds. They would otherwise wait for a connection that the balancer no longer attempts.

import { AsyncResource } from "node:async_hooks";
import type { CallOptions } from "../client-types.ts";
import type { Subchannel } from "../subchannel/subchannel.ts";
import type { Balancer, PickedCall } from "./balancer.ts";

const states: readonly unknown[] = ["IDLE", "CONNECTING", "READY", "TRANSIENT_FAILURE"];

const callerContext = Symbol("caller");

type OptionsWithContext = CallOptions & { readonly [callerContext]?: AsyncResource };

/**
 * Records the current async context in the options. A custom balancer's `pick` then runs in that
 * context, even if the call is queued or retried.
 */
export function withCallerContext(options: CallOptions): OptionsWithContext {
  return {
    ...options,
    [callerContext]: new AsyncResource("PortalCall", { requireManualDestroy: true }),
  };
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
      if (!states.includes(state))
        throw new TypeError(`the balancer reported the invalid state ${state}`);
    });
    return this.#failure === undefined ? state : "TRANSIENT_FAILURE";
  }

  update(subchannels: readonly Subchannel[]): void {
    this.#deliverUpdate(() => this.#balancer.update(subchannels));
  }

  connect(): void {
    this.#guard(() => this.#balancer.connect());
  }

  /**
   * Picks a subchannel. Throws if the balancer throws now, or threw earlier and has not recovered.
   */
  pick(call: PickedCall): Subchannel | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    const context = (call.options as OptionsWithContext)[callerContext];
    if (context === undefined) return this.#balancer.pick(call);
    return context.runInAsyncScope(this.#balancer.pick, this.#balancer, call);
  }

  onSubchannelChange(subchannel: Subchannel): void {
    this.#deliverUpdate(() => this.#balancer.onSubchannelChange(subchannel));
  }

  stop(): void {
    this.#guard(() => this.#balancer.stop());
  }

  /**
   * Delivers an update to the balancer. If the update succeeds, the balancer counts as recovered.
   */
  #deliverUpdate(step: () => void): void {
    this.#failure = undefined;
    this.#guard(step);
  }

  #guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#failure = error ?? new Error("the balancer threw null or undefined");
    }
  }
}
