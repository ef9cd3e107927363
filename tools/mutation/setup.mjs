// Runs in the test process before each test file. It installs the loader, limits the file's cost,
// and reports that cost and the probes that fired.
//
// The cost is CPU time plus the time that the event loop was idle. Unlike elapsed time, it leaves
// out the time that the main thread spent waiting for a core.
import { register } from "node:module";
import fc from "fast-check";
import { afterAll, expect, inject, TestRunner } from "vitest";
import { cpuMs } from "./loader.mjs";

const tickMs = 50;
const { replacements, maxCostsMs } = inject("trial");
const maxCostMs = maxCostsMs[expect.getState().testPath];

if (globalThis.maxCpuMs === undefined) {
  const maxCpuMs = new Int32Array(new SharedArrayBuffer(4)).fill(cpuMs() + maxCostMs);
  register("./loader.mjs", import.meta.url, { data: { replacements, maxCpuMs } });
  globalThis.maxCpuMs = maxCpuMs;
}
const reached = new Set();
globalThis.mutantDiffers = (id) => reached.add(id);
// The probes and the mutants must see the same inputs. Shrinking a failure would only cost time.
fc.configureGlobal({ seed: 1, endOnFailure: true });

const startCpuMs = cpuMs();
let idleMs = 0;
let lastIdleMs = performance.nodeTiming.idleTime;
const { nodeTiming } = performance;
const timer = setInterval(chargeIdleTime, tickMs);
chargeIdleTime();

const { meta } = TestRunner.getCurrentSuite().file;
afterAll(() => {
  clearInterval(timer);
  Object.assign(meta, { costMs: cpuMs() - startCpuMs + idleMs, reached: [...reached] });
});

function chargeIdleTime() {
  // A tick that is late on a busy machine still counts as one tick.
  idleMs += Math.min(tickMs, nodeTiming.idleTime - lastIdleMs);
  lastIdleMs = nodeTiming.idleTime;
  Atomics.store(globalThis.maxCpuMs, 0, startCpuMs + maxCostMs - idleMs);
}
