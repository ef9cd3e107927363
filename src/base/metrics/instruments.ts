// Counters and histograms for a member's metrics. They are plain, unnamed numbers, so they are
// cheap to update on a hot path. The code that publishes the metrics reads and names them.

/** A counter that only increases. On hot paths, add a whole batch at once: `counter.value += n`. */
export class Counter {
  value = 0;
}

/**
 * A histogram with ascending bucket bounds. A value is counted in the first bucket whose bound it
 * does not exceed.
 */
export class Histogram {
  readonly bounds: readonly number[];
  /** The count per bucket, not cumulative. The last bucket counts values that exceed all bounds. */
  readonly counts: Float64Array;
  sum = 0;
  count = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  /** Records `times` observations of `value`. */
  observe(value: number, times = 1): void {
    const { bounds, counts } = this;
    let bucket = 0;
    while (bucket < bounds.length && value > (bounds[bucket] as number)) bucket++;
    counts[bucket] = (counts[bucket] as number) + times;
    this.sum += value * times;
    this.count += times;
  }
}

/** Returns `count` bucket bounds: start, start * factor, start * factor², and so on. */
export function exponentialBounds(start: number, factor: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, at) => Number((start * factor ** at).toPrecision(12)));
}
