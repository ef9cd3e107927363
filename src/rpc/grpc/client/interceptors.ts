// The interceptors of a channel, around the start of each call. Whoever waits for a call hears of its end once, also when an
// interceptor's listener fails instead of passing it on.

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
import { isQuiet, type OwnListener } from "./caller-listener.ts";
import { PassingListener } from "./passing-listener.ts";

/** In the options that interceptors pass on: who waits for the call. */
const waits = Symbol("waits");

type MarkedOptions = CallOptions & { readonly [waits]?: FirstEnd };

/** Begins a call; `outermost` is who waits for it, where the listener may be an interceptor's. */
export type StartInnermost = (
  method: MethodInfo,
  options: CallOptions,
  listener: ClientCallListener,
  outermost?: ClientCallListener,
) => ReturnType<StartCall>;

/** The first is the outermost. Throws a StatusError INVALID_ARGUMENT for one that can not be used. */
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
        "an interceptor returned no call: return what next() gave",
      );
    } catch (error) {
      // Nobody holds it, and it would stay open for ever. Later: the caller is to hear of the error, not of this.
      queueMicrotask(() => outermost.begun?.cancel());
      throw error;
    }
  };
}

/** Passes everything on, and of several ends the first. */
class FirstEnd extends PassingListener implements OwnListener {
  readonly isQuiet: boolean;
  /** What the interceptors have begun last. */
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
