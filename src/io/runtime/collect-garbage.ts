// Asks V8 to collect the calling thread's heap.

import { setFlagsFromString } from "node:v8";
import { measureMemory, runInNewContext } from "node:vm";

/**
 * Returns a function that collects the young generation and frees its dead buffers before it returns.
 * Little survives it, so helper threads would only add CPU time.
 * The flags affect the whole process. They are reset at once, or V8 would reject the compile cache.
 */
export function youngCollector(): () => void {
  setFlagsFromString("--expose-gc");
  const gc: typeof globalThis.gc = runInNewContext("globalThis.gc");
  if (globalThis.gc === undefined) setFlagsFromString("--no-expose-gc");
  const isUserChoice = /single.threaded|parallel.scav|buffer.sweeping/.test(
    process.execArgv.join(),
  );
  if (isUserChoice) return () => gc?.({ type: "minor" });
  return () => {
    setFlagsFromString("--no-concurrent-array-buffer-sweeping --no-parallel-scavenge");
    gc?.({ type: "minor" });
    setFlagsFromString("--concurrent-array-buffer-sweeping --parallel-scavenge");
  };
}

/**
 * Collects the whole heap. An eager measurement starts a collection that marks concurrently, whereas
 * `gc()` pauses the thread for all of it. The result is not used, so Node's warning that the function
 * is experimental is suppressed.
 */
export async function collectConcurrently(): Promise<unknown> {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return measureMemory({ execution: "eager" });
  } finally {
    process.emitWarning = emitWarning;
  }
}
