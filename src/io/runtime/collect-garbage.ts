// Asks V8 to collect the calling thread's heap.

import { measureMemory } from "node:vm";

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
