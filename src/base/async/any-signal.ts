// Combines several abort signals into one. Unlike `AbortSignal.any`, it is disposed of explicitly,
// so a long-lived source signal does not retain the calls that it was passed to.

import { listenForAbort } from "./listen-for-abort.ts";

/**
 * Returns a signal that aborts with the reason of the first source to abort. `dispose` detaches it
 * from the sources.
 */
export function anySignal(signals: readonly (AbortSignal | undefined)[]): {
  readonly signal: AbortSignal;
  dispose(): void;
} {
  const controller = new AbortController();
  const sources = signals.filter((signal): signal is AbortSignal => Boolean(signal));
  const forwardAbort = () => {
    const first = sources.find(({ aborted }) => aborted);
    if (first) controller.abort(first.reason);
  };
  for (const signal of sources) listenForAbort(signal, forwardAbort);
  forwardAbort();
  return {
    signal: controller.signal,
    dispose: () => {
      for (const signal of sources) signal.removeEventListener("abort", forwardAbort);
    },
  };
}
