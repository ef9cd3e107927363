// Samples the memory and open files of processes over time, and detects leaks. A trend line is
// fitted to the samples after the warm-up, and its rise over the run must stay below a limit.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const MiB = 1024 * 1024;

/**
 * The measured quantities and how much each may rise in a run. The limit is the larger of an
 * absolute amount and a fraction of the median. The live heap is precise. The resident size
 * includes memory that the allocator retains and moves in steps, so its limit is higher.
 */
export const quantities = {
  live: { name: "live heap", minRise: 6 * MiB, fraction: 0.1 },
  resident: { name: "resident", minRise: 64 * MiB, fraction: 0.25 },
  files: { name: "open files", minRise: 12, fraction: 0.1 },
};

export class MemoryRecord {
  /** The samples of each process, by name, in chronological order. */
  series = new Map();
  #folder;

  /** `folder` is the directory that report-heap.mjs writes to. */
  constructor(folder) {
    this.#folder = folder;
  }

  /** Samples each `{ name, pid }` in `processes`, skipping those that have exited. */
  sample(processes, atMs) {
    for (const { name, pid } of processes) {
      const sample = readProcess(pid, this.#folder);
      if (!sample) continue;
      if (!this.series.has(name)) this.series.set(name, []);
      this.series.get(name).push({ atMs, pid, ...sample });
    }
  }

  /** Sums the latest samples of all processes whose names start with `prefix`. */
  sum(prefix, quantity) {
    const wanted = [...this.series].filter(([name]) => name.startsWith(prefix));
    return wanted.reduce((sum, [, samples]) => sum + (samples.at(-1)[quantity] ?? 0), 0);
  }

  /** Returns the trend and the verdict for each process and quantity. */
  evaluate(warmUpMs) {
    // A short run ends before the caches are full, so it can only detect fast leaks.
    const leniency = warmUpMs < 5 * 60_000 ? 3 : 1;
    return [...this.series].flatMap(([name, samples]) =>
      Object.entries(quantities).flatMap(([quantity, { minRise, fraction }]) => {
        const points = samples
          .filter((sample) => sample.atMs >= warmUpMs && sample[quantity] !== undefined)
          .map((sample) => [sample.atMs, sample[quantity]]);
        if (points.length < 4) return [];
        const level = median(points.map(([, value]) => value));
        const slope = slopeOf(points);
        const rise = slope * (points.at(-1)[0] - points[0][0]);
        const allowed = Math.max(minRise * leniency, fraction * level);
        return { name, quantity, level, rise, perHour: slope * 3_600_000, isFlat: rise <= allowed };
      }),
    );
  }
}

function readProcess(pid, folder) {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    const resident = Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1]) * 1024;
    if (!resident) return undefined;
    return { resident, files: readdirSync(`/proc/${pid}/fd`).length, ...readHeap(pid, folder) };
  } catch {
    return undefined;
  }
}

function readHeap(pid, folder) {
  try {
    return JSON.parse(readFileSync(join(folder, `${pid}.json`), "utf8"));
  } catch {
    return {};
  }
}

/** Returns the Theil-Sen slope, the median of all pairwise slopes, which resists outliers. */
export function slopeOf(points) {
  const step = Math.max(1, Math.floor(points.length / 300));
  const some = points.filter((_, index) => index % step === 0);
  const slopes = some.flatMap(([x, y], index) =>
    some.slice(index + 1).map(([laterX, laterY]) => (laterY - y) / (laterX - x)),
  );
  return median(slopes);
}

function median(values) {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? 0;
}
