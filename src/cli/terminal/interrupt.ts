// Turns SIGINT and SIGTERM into an AbortSignal, for commands that must clean up before they exit.

export interface Interruption extends Disposable {
  /**
   * Aborts on the first signal, with the signal's name as the reason. A second signal terminates
   * the process as usual.
   */
  readonly signal: AbortSignal;
}

export function onInterrupt(): Interruption {
  const controller = new AbortController();
  const stop = (name: NodeJS.Signals) => {
    remove();
    controller.abort(name);
  };
  const remove = () => {
    process.off("SIGINT", stop);
    process.off("SIGTERM", stop);
  };
  process.on("SIGINT", stop);
  process.on("SIGTERM", stop);
  return { signal: controller.signal, [Symbol.dispose]: remove };
}

/** Resolves when the signal aborts. */
export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
