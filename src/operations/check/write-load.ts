// Generates the workloads of etcdctl's `check perf` and `check datascale`, and measures their calls.

import { randomBytes } from "node:crypto";
import type { Client } from "../../client/client.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

export type LoadSize = "s" | "m" | "l" | "xl";

export interface RateLoad {
  readonly writesPerSecond: number;
  readonly clients: number;
}

export const rateLoads: Readonly<Record<LoadSize, RateLoad>> = {
  s: { writesPerSecond: 150, clients: 50 },
  m: { writesPerSecond: 1_000, clients: 200 },
  l: { writesPerSecond: 8_000, clients: 500 },
  xl: { writesPerSecond: 15_000, clients: 1_000 },
};

const keyBytes = 256;
const valueBytes = 1_024;
const tickMs = 5;

interface VolumeLoad {
  readonly pairs: number;
  readonly clients: number;
}

export const volumeLoads: Readonly<Record<LoadSize, VolumeLoad>> = {
  s: { pairs: 10_000, clients: 50 },
  m: { pairs: 100_000, clients: 200 },
  l: { pairs: 1_000_000, clients: 500 },
  xl: { pairs: 3_000_000, clients: 1_000 },
};

export const pairBytes = 1_024;
export interface LoadTarget {
  readonly connections: readonly Client[];
  readonly prefix: Uint8Array;
  readonly signal: AbortSignal;
  readonly onProgress: (done: number, total: number) => void;
}

/** Issues writes at the workload's rate, with at most one write in flight per client. */
export async function writeSteadily(
  load: RateLoad,
  durationMs: number,
  { connections, prefix, signal, onProgress }: LoadTarget,
): Promise<CallStats> {
  const value = Buffer.alloc(valueBytes);
  const times = new CallStats();
  const inFlight = new Set<Promise<void>>();
  const startedMs = performance.now();
  let started = 0;
  for (;;) {
    const elapsedMs = performance.now() - startedMs;
    onProgress(Math.min(elapsedMs, durationMs), durationMs);
    if (elapsedMs >= durationMs || signal.aborted) break;
    const due = Math.floor((elapsedMs / 1_000) * load.writesPerSecond);
    while (started < due && inFlight.size < load.clients) {
      const client = connections[started % connections.length] as Client;
      const key = Buffer.concat([prefix, randomBytes(8), Buffer.alloc(keyBytes - 8)]);
      started += 1;
      const call: Promise<void> = times
        .measure(() => client.put(key, value))
        .finally(() => inFlight.delete(call));
      inFlight.add(call);
    }
    // Drop the backlog that builds up while all clients are busy. The measured rate then misses the
    // target.
    started = Math.max(started, due - load.clients);
    await delay(systemClock, tickMs);
  }
  await Promise.all(inFlight);
  return times;
}

export async function writeAll(
  { pairs, clients }: VolumeLoad,
  { connections, prefix, signal, onProgress }: LoadTarget,
): Promise<CallStats> {
  const rest = Buffer.alloc(pairBytes / 2 - 8);
  const value = Buffer.alloc(pairBytes / 2);
  const times = new CallStats();
  let started = 0;
  const worker = async (client: Client) => {
    while (started < pairs && !signal.aborted) {
      started += 1;
      const key = Buffer.concat([prefix, randomBytes(8), rest]);
      await times.measure(() => client.put(key, value));
      onProgress(times.count, pairs);
    }
  };
  const workers = Array.from({ length: clients }, (_, index) =>
    worker(connections[index % connections.length] as Client),
  );
  await Promise.all(workers);
  return times;
}

/** Collects the latencies and errors of calls. */
export class CallStats {
  readonly errors = new Map<string, number>();
  #count = 0;
  #sum = 0;
  #sumOfSquares = 0;
  slowestSeconds = 0;
  readonly #startedMs = performance.now();
  #endedMs = this.#startedMs;

  /** Runs one call and records its latency or its error. */
  async measure(call: () => Promise<unknown>): Promise<void> {
    const startedMs = performance.now();
    try {
      await call();
    } catch (error) {
      const { message } = error as Error;
      this.errors.set(message, (this.errors.get(message) ?? 0) + 1);
      return;
    } finally {
      this.#endedMs = performance.now();
    }
    const seconds = (performance.now() - startedMs) / 1_000;
    this.#count += 1;
    this.#sum += seconds;
    this.#sumOfSquares += seconds * seconds;
    this.slowestSeconds = Math.max(this.slowestSeconds, seconds);
  }

  get count(): number {
    return this.#count;
  }

  get perSecond(): number {
    const seconds = (this.#endedMs - this.#startedMs) / 1_000;
    return seconds > 0 ? this.#count / seconds : 0;
  }

  get standardDeviationSeconds(): number {
    if (this.#count === 0) return 0;
    const mean = this.#sum / this.#count;
    return Math.sqrt(Math.max(0, this.#sumOfSquares / this.#count - mean * mean));
  }

  get errorLines(): string[] {
    if (this.errors.size === 0) return [];
    const lines = [...this.errors].map(([message, times]) => `FAIL: ERROR(${message}) -> ${times}`);
    return ["FAIL: too many errors", ...lines];
  }
}
