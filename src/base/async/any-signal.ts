// One signal of several. Unlike `AbortSignal.any` it is let go of at a known moment, so that a signal which lives as long
// as the process keeps nothing of the calls that it was given to.

import { listenForAbort } from "./listen-for-abort.ts";

/** Aborts with the reason of the first of them that does, until it is disposed of. */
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
