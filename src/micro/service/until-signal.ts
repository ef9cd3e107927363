// Waits for the signals by which people and process managers end a program.

import { anySignal } from "../../base/async/any-signal.ts";

const names = ["SIGTERM", "SIGINT"] as const;

/**
 * Resolves at the first one, or with undefined when one of `signals` aborts. Afterwards they have their usual effect again: a second one ends the
 * process at once.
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
