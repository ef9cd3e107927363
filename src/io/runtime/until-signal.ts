// Waits for the process signals that request a shutdown.

import { anySignal } from "../../base/async/abort.ts";

const names = ["SIGTERM", "SIGINT"] as const;

/**
 * Resolves to the first SIGTERM or SIGINT, or to undefined when one of `signals` aborts. It then
 * removes its handlers, so a second signal exits the process immediately.
 */
export function untilSignal(
  ...signals: readonly (AbortSignal | undefined)[]
): Promise<(typeof names)[number] | undefined> {
  return new Promise((resolve) => {
    const { signal, dispose } = anySignal(signals);
    const end = (name?: (typeof names)[number]) => {
      for (const one of names) process.off(one, end);
      dispose();
      resolve(name);
    };
    const onAbort = () => end();
    if (signal.aborted) return onAbort();
    for (const one of names) process.on(one, end);
    signal.addEventListener("abort", onAbort, { once: true });
  });
}
