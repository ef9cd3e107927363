// Chains a channel's interceptors around the start of each call. The caller is notified of the
// call's end exactly once, even if an interceptor's listener throws instead of forwarding it.

import { markHandled } from "../../../base/async/mark-handled.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type {
  CallOptions,
  ClientCallListener,
  ClientInterceptor,
  StartCall,
} from "../client-types.ts";
import type { Metadata } from "../metadata.ts";
import { RpcError } from "../rpc-error.ts";
import type { MethodInfo } from "../types.ts";
import { checkedOptions, checkedOptionsWithExtras } from "./call-options.ts";
import { type InternalListener, skipsContext } from "./caller-context-listener.ts";
import { ForwardingListener } from "./forwarding-listener.ts";

/**
 * The key under which the caller's own listener travels through the interceptors in the call
 * options.
 */
const callerListener = Symbol("waits");

type OptionsWithListener = CallOptions & { readonly [callerListener]?: EndOnceListener };

/**
 * Starts a call. `outermost` is the caller's own listener when `listener` may belong to an
 * interceptor.
 */
export type StartInnermost = (
  method: MethodInfo,
  options: CallOptions,
  listener: ClientCallListener,
  outermost?: ClientCallListener,
) => ReturnType<StartCall>;

/**
 * Wraps `innermost` in the interceptors, with the first one outermost. Throws a StatusError
 * INVALID_ARGUMENT if an interceptor does not return a function.
 */
export function intercepted(
  interceptors: readonly ClientInterceptor[],
  innermost: StartInnermost,
  hasCustomBalancers = false,
): StartCall {
  if (interceptors.length === 0) {
    const checked = hasCustomBalancers ? checkedOptionsWithExtras : checkedOptions;
    return (method, options, listener) => innermost(method, checked(options), listener);
  }
  let start: StartCall = (method, options, listener) => {
    const outermost = (options as OptionsWithListener | undefined)?.[callerListener];
    const call = innermost(method, checkedOptionsWithExtras(options), listener, outermost);
    if (outermost !== undefined) outermost.startedCall = call;
    return call;
  };
  for (const interceptor of interceptors.toReversed()) {
    start = interceptor(start);
    if (typeof start === "function") continue;
    const text = "Cannot use an interceptor: it must return a function that starts a call";
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  return (method, options, listener) => {
    const outermost = new EndOnceListener(listener);
    const marked: OptionsWithListener = {
      ...checkedOptionsWithExtras(options),
      [callerListener]: outermost,
    };
    try {
      const call = start(method, marked, outermost);
      if (typeof call?.halfClose === "function") return call;
      if (call instanceof Promise) markHandled(call);
      throw new RpcError(
        Status.INTERNAL,
        "an interceptor returned no call: it must return the result of next()",
      );
    } catch (error) {
      // The caller has no handle to the call, so it would stay open forever. Defer the
      // cancellation, so that the caller sees the original error instead.
      queueMicrotask(() => outermost.startedCall?.cancel());
      throw error;
    }
  };
}

/** Forwards all events, but only the first `onEnd`. */
class EndOnceListener extends ForwardingListener implements InternalListener {
  readonly skipsContext: boolean;
  /** The call that the interceptors started most recently. */
  startedCall: ReturnType<StartCall> | undefined;
  #hasEnded = false;

  constructor(listener: ClientCallListener) {
    super(listener);
    this.skipsContext = skipsContext(listener);
  }

  override onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    super.onEnd(code, message, trailers);
  }
}
