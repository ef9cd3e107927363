// Starts the busy loops of `npm run test:repeat`, as threads of Vitest's main process.
//
// Linux's autogroup scheduling shares the CPU between sessions, and Vitest has a session of its own.
// Any number of loops in the caller's session would therefore count as one. Threads also cannot
// outlive the run, however it ends.
import { Worker } from "node:worker_threads";

export function startBusyLoops() {
  const count = Number(process.env.PORTAL_TEST_LOOPS ?? 0);
  // A run that a test starts must not add loops of its own.
  delete process.env.PORTAL_TEST_LOOPS;
  for (let loop = 0; loop < count; loop++) new Worker("for (;;);", { eval: true }).unref();
}
