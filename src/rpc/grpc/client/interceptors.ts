// Chains a channel's interceptors around the start of each call. The caller is notified of the
// call's end exactly once, even if an interceptor's listener throws instead of forwarding it.

import { markHandled } from "../../../base/async/mark-handled.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { Metadata } from "../metadata.ts";
import { RpcError } from "../rpc-error.ts";
import type {
  CallOptions,
  ClientCallListener,
  ClientInterceptor,
  MethodInfo,
  StartCall,
} from "../types.ts";
import { checkedOptions, checkedWithNotes } from "./call-options.ts";
import { isQuiet, type OwnListener } from "./caller-context-listener.ts";
import { PassingListener } from "./forwarding-listener.ts";

/**
 * The key under which the caller's own listener travels through the interceptors in the call
 * options.
 */
const waits = Symbol("waits");

type MarkedOptions = CallOptions & { readonly [waits]?: FirstEnd };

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
  hasOwnBalancers = false,
): StartCall {
  if (interceptors.length === 0) {
    const checked = hasOwnBalancers ? checkedWithNotes : checkedOptions;
    return (method, options, listener) => innermost(method, checked(options), listener);
  }
  let start: StartCall = (method, options, listener) => {
    const outermost = (options as MarkedOptions | undefined)?.[waits];
    const call = innermost(method, checkedWithNotes(options), listener, outermost);
    if (outermost !== undefined) outermost.begun = call;
    return call;
  };
  for (const interceptor of interceptors.toReversed()) {
    start = interceptor(start);
    if (typeof start === "function") continue;
    const text = "Cannot use an interceptor: it must return a function that starts a call";
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }
  return (method, options, listener) => {
    const outermost = new FirstEnd(listener);
    const marked: MarkedOptions = { ...checkedWithNotes(options), [waits]: outermost };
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
      queueMicrotask(() => outermost.begun?.cancel());
      throw error;
    }
  };
}

/** Forwards all events, but only the first `onEnd`. */
class FirstEnd extends PassingListener implements OwnListener {
  readonly isQuiet: boolean;
  /** The call that the interceptors started most recently. */
  begun: ReturnType<StartCall> | undefined;
  #hasEnded = false;

  constructor(listener: ClientCallListener) {
    super(listener);
    this.isQuiet = isQuiet(listener);
  }

  override onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    super.onEnd(code, message, trailers);
  }
}
