// Generates load, and measures what it costs a store.
import { setTimeout as sleep } from "node:timers/promises";
import { cpuSeconds, diskWrittenBytes, memoryMegabytes, threadSeconds } from "./process-stats.mjs";
import { p99 } from "./report.mjs";

/**
 * Runs `work`, which resolves to { count, p99Ms } and optionally its own `rate`, and returns the
 * figures of a row. CPU time and disk writes are sums over the members. The main thread is that of
 * the busiest member, and memory is the peak of the largest.
 */
export async function measure({ pids, folder }, work) {
  let memoryMiB = 0;
  const sampleMemory = () => {
    memoryMiB = Math.max(memoryMiB, ...pids.map((pid) => memoryMegabytes(pid).anonymous));
  };
  const read = () => ({
    ms: performance.now(),
    cpu: totalCpuSeconds(pids),
    main: pids.map((pid) => threadSeconds(pid)),
    disk: diskWrittenBytes(folder),
  });
  const sampler = setInterval(sampleMemory, 100);
  const before = read();
  const { count, p99Ms, rate } = await work().finally(() => clearInterval(sampler));
  const after = read();
  sampleMemory();
  return {
    rate: rate ?? (1000 * count) / (after.ms - before.ms),
    p99Ms,
    cpuMicros: (1e6 * (after.cpu - before.cpu)) / count,
    mainMicros: (1e6 * Math.max(...after.main.map((end, at) => end - before.main[at]))) / count,
    memoryMiB,
    diskKilobytes: (after.disk - before.disk) / 1000 / count,
  };
}

/** Like `measure`, but without memory and disk writes. */
export async function measureSpeed(store, work) {
  const { rate, p99Ms, cpuMicros, mainMicros } = await measure(store, work);
  return { rate, p99Ms, cpuMicros, mainMicros };
}

/**
 * Calls `call(index, lane)` with up to `inFlight` calls at a time, until it has made `count` calls,
 * `durationMs` has passed or `signal` aborts. With `perSecond`, the calls follow a schedule, and a
 * late call's latency counts from its scheduled time. Resolves to { count, p99Ms }.
 */
export async function drive(options, call) {
  const { inFlight = 1, count = Infinity, durationMs = Infinity, perSecond, signal } = options;
  const startedMs = performance.now();
  const endMs = startedMs + durationMs;
  const timesMs = [];
  let [next, isOver] = [0, false];
  const runLane = async (_, lane) => {
    while (next < count && performance.now() < endMs && !isOver && !signal?.aborted) {
      const index = next++;
      let sentMs = perSecond ? startedMs + (1000 * index) / perSecond : performance.now();
      if (sentMs >= endMs) return;
      if (perSecond && sentMs > performance.now()) {
        await sleep(sentMs - performance.now());
        sentMs = performance.now();
      }
      await call(index, lane);
      timesMs.push(performance.now() - sentMs);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, runLane)).finally(() => {
    isOver = true;
  });
  return { count: timesMs.length, p99Ms: p99(timesMs) };
}

/** Waits until the members' background work has ended, for at most `limitMs`. */
export async function settle({ pids }, limitMs = 5_000) {
  const stepMs = 250;
  for (let waitedMs = 0; waitedMs < limitMs; waitedMs += stepMs) {
    const before = totalCpuSeconds(pids);
    await sleep(stepMs);
    if (totalCpuSeconds(pids) - before < 0.015 * pids.length) return;
  }
}

/** Resolves to the milliseconds that `work` takes. */
export async function elapsedMs(work) {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

let lastTurn = Promise.resolve();

/** Runs `work` after all earlier work, so that the concurrent runs of a section take turns. */
export function inTurn(work) {
  lastTurn = lastTurn.then(work, work);
  return lastTurn;
}

/** Like `inTurn`, with the store's files in the page cache. */
export function inCachedTurn(store, work) {
  return inTurn(() => {
    store.reloadFiles();
    return work();
  });
}

/**
 * Like `measure`, for `work` that runs once in each of `turns` turns and resolves to { count }. The
 * rate covers only these turns, and the CPU time also covers the waits between them.
 */
export async function measureInTurns(store, turns, work) {
  // The other servers first finish their turns of the previous row.
  await inTurn(() => {});
  const { rate, cpuMicros, mainMicros, memoryMiB } = await measure(store, async () => {
    let [count, ms] = [0, 0];
    const takeTurn = async () => {
      count += (await work()).count;
    };
    for (let turn = 0; turn < turns; turn += 1)
      ms += await inCachedTurn(store, () => elapsedMs(takeTurn));
    return { count, rate: (1000 * count) / ms };
  });
  return { rate, cpuMicros, mainMicros, memoryMiB };
}

function totalCpuSeconds(pids) {
  return pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
}
