// Long computations written as generators that yield after each fraction of a millisecond. They
// know nothing of clocks or the event loop. At each yield, the code that drives the generator
// decides whether to let other work run.

export type Steps<Result = void> = Generator<undefined, Result, undefined>;

/** Runs all steps synchronously and returns the result. */
export function runSteps<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/**
 * Counts the items that several loops or functions process, so that they yield at a common
 * interval.
 */
export class StepCounter {
  readonly #perStep: number;
  #count = 0;

  constructor(perStep: number) {
    this.#perStep = perStep;
  }

  /** Adds `items` to the count. Returns true if it is time to yield. */
  endsStep(items = 1): boolean {
    this.#count += items;
    if (this.#count < this.#perStep) return false;
    this.#count = 0;
    return true;
  }
}

const sortedPerStep = 1024;
const radix = 2048;
const mergedPerStep = 1024;

/** Sorts stably, in steps. The caller must not use `items` afterwards. */
export function* sortInSteps<Item>(
  items: Item[],
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  if (items.length <= sortedPerStep) return items.sort(compare);
  let runs: Item[][] = [];
  for (let at = 0; at < items.length; at += sortedPerStep) {
    runs.push(items.slice(at, at + sortedPerStep).sort(compare));
    yield;
  }
  while (runs.length > 1) {
    const longer: Item[][] = [];
    for (let at = 0; at < runs.length; at += 2) {
      const [first, second] = [runs[at] as Item[], runs[at + 1]];
      longer.push(second ? yield* merge(first, second, compare) : first);
      yield;
    }
    runs = longer;
  }
  return runs[0] as Item[];
}

/**
 * Like `sortInSteps`, for lists that may be too long for the V8 heap. It is a bottom-up merge sort
 * between two typed arrays.
 */
export function* sortNumbersInSteps(
  items: Int32Array,
  compare: (a: number, b: number) => number,
): Steps<Int32Array> {
  const { length } = items;
  const work = new StepCounter(mergedPerStep);
  let from = items;
  let to: Int32Array = new Int32Array(length);
  for (let width = 1; width < length; width *= 2) {
    for (let start = 0; start < length; start += 2 * width) {
      const middle = Math.min(length, start + width);
      const end = Math.min(length, middle + width);
      for (let at = start, a = start, b = middle; at < end; at++) {
        const takesFirst =
          b === end || (a < middle && compare(from[a] as number, from[b] as number) <= 0);
        to[at] = (takesFirst ? from[a++] : from[b++]) as number;
        if (work.endsStep()) yield;
      }
    }
    [from, to] = [to, from];
  }
  return from;
}

/** Stably sorts `items` by keys that are safe integers and not negative. It may overwrite `items`. */
export function* radixSortInSteps(
  items: Int32Array,
  keyOf: (item: number) => number,
): Steps<Int32Array> {
  let from = items;
  let to: Int32Array = new Int32Array(items.length);
  const digits = new Uint16Array(items.length);
  for (let unit = 1, maxKey = 1; unit <= maxKey; unit *= radix) {
    const starts = new Int32Array(radix + 1);
    for (let at = 0; at < from.length; at++) {
      const key = keyOf(from[at] as number);
      if (key > maxKey) maxKey = key;
      const digit = (key / unit) & (radix - 1);
      digits[at] = digit;
      (starts[digit + 1] as number)++;
      if (at % mergedPerStep === 0) yield;
    }
    for (let digit = 1; digit < radix; digit++)
      (starts[digit] as number) += starts[digit - 1] as number;
    for (let at = 0; at < from.length; at++) {
      to[(starts[digits[at] as number] as number)++] = from[at] as number;
      if (at % mergedPerStep === 0) yield;
    }
    [from, to] = [to, from];
  }
  return from;
}

function* merge<Item>(
  first: Item[],
  second: Item[],
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  if (compare(first.at(-1) as Item, second[0] as Item) <= 0) return first.concat(second);
  const merged: Item[] = [];
  let a = 0;
  let b = 0;
  while (a < first.length && b < second.length) {
    const takesFirst = compare(first[a] as Item, second[b] as Item) <= 0;
    if (merged.push((takesFirst ? first[a++] : second[b++]) as Item) % mergedPerStep === 0) yield;
  }
  return merged.concat(first.slice(a), second.slice(b));
}
