// Counts the live keys in a range without visiting most of them. The key space is divided into
// buckets of a few thousand keys, whose lower bounds and counts are kept in memory. Only the two
// buckets at the edges of a range have to be scanned.
//
// The counts include unflushed changes, and each flush writes the buckets that changed. A row of
// the `counts` table maps the byte 1 followed by the lower bound to the count (4 bytes).

import { latin1Bytes, readUint32, writeUint32 } from "../../../base/bytes.ts";
import { lowerBound } from "../../../base/collections/sorted-keys.ts";
import type { Tables } from "../../storage/backend.ts";
import { foldedKeyBytes } from "./folded-keys.ts";
import type { KeySpan } from "./key-span.ts";
import type { StagedRow } from "./row-codec.ts";

/** Visits the live keys of a range in order, until the visitor returns false. */
export type KeyLister = (
  start: string,
  end: string | undefined,
  visit: (key: string) => boolean | undefined,
) => void;

export const maxBucketKeys = 2048;
/**
 * In a large store, buckets may grow to this size. With small buckets, a flush of random keys would
 * write a `counts` row for nearly every key.
 */
const maxLargeBucketKeys = 16_384;
const targetBucketCount = 1024;
const splitKeysPerFlush = 16_384;
/** Size of the buckets that an import creates, which lets them grow before their first split. */
const builtBucketKeys = 1536;

export class KeyCounts {
  /**
   * Lower bounds in ascending order, starting with "". Bucket i holds the keys in [bounds[i],
   * bounds[i + 1]).
   */
  readonly #bounds: string[] = [];
  readonly #counts: number[] = [];
  /** For each bucket, whether it has changed since the last `takeChanged`. */
  readonly #isChanged: boolean[];
  readonly #removed = new Set<string>();
  #total = 0;
  /** The bucket used last. It is tried first, because consecutive keys are often close together. */
  #last = 0;

  /** Loads the counts from a database, or copies another instance. */
  constructor(source: Tables | KeyCounts) {
    if (source instanceof KeyCounts) {
      this.#bounds = [...source.#bounds];
      this.#counts = [...source.#counts];
      this.#total = source.#total;
      this.#isChanged = this.#bounds.map(() => false);
      return;
    }
    source.scan("counts", {}, (key, value) => {
      const count = readUint32(value, 0);
      this.#bounds.push(key.latin1Slice(1, key.length));
      this.#counts.push(count);
      this.#total += count;
      return undefined;
    });
    if (this.#bounds.length === 0) {
      this.#bounds.push("");
      this.#counts.push(0);
    }
    this.#isChanged = this.#bounds.map(() => false);
  }

  get total(): number {
    return this.#total;
  }

  /** Records that `key` was created (1) or deleted (-1). */
  add(key: string, change: 1 | -1): void {
    const bucket = this.#bucketOf(key);
    this.#counts[bucket] = (this.#counts[bucket] as number) + change;
    this.#total += change;
    this.#isChanged[bucket] = true;
  }

  /**
   * Returns the span and key count of the buckets that are entirely inside `span`, or undefined if
   * there are none.
   */
  countWhole({ start, end }: KeySpan): (KeySpan & { readonly count: number }) | undefined {
    const bounds = this.#bounds;
    // Keys are never empty, so a span that starts at "\0" covers the first bucket from its
    // beginning.
    const from = start === "\0" ? 0 : lowerBound(bounds, start);
    const to = end === undefined ? bounds.length : this.#bucketOf(end);
    if (from >= to) return undefined;
    let count = 0;
    for (let i = from; i < to; i++) count += this.#counts[i] as number;
    return { start: bounds[from] as string, end: bounds[to], count };
  }

  /** Returns the span and key count of all buckets that overlap `span`. */
  countAround({ start, end }: KeySpan): (KeySpan & { readonly count: number }) | undefined {
    return this.countWhole({
      start: this.#bounds[this.#bucketOf(start)] as string,
      end: end === undefined ? end : this.#bounds[lowerBound(this.#bounds, end)],
    });
  }

  /**
   * Splits the changed buckets that are too large and joins those that are small. Each split scans
   * the bucket's keys.
   */
  balance(list: KeyLister): void {
    const maxKeys = Math.min(
      maxLargeBucketKeys,
      Math.max(maxBucketKeys, this.#total / targetBucketCount),
    );
    let splitKeys = 0;
    // Iterate backward, so that a split or join does not shift the buckets that are still to be
    // visited.
    for (let bucket = this.#bounds.length - 1; bucket >= 0; bucket--) {
      if (!this.#isChanged[bucket]) continue;
      const count = this.#counts[bucket] as number;
      // Random keys fill all buckets at about the same time. Spread the splits over several
      // flushes, unless a bucket has reached twice the limit.
      if (count > (splitKeys < splitKeysPerFlush ? maxKeys : 2 * maxKeys)) {
        this.#split(bucket, maxKeys, list);
        splitKeys += count;
      } else if (bucket > 0) this.#join(bucket);
    }
  }

  /** Returns the rows of all buckets that have changed since the last call. */
  takeChanged(): StagedRow[] {
    const rows: StagedRow[] = [];
    for (const bound of this.#removed) {
      rows.push({ table: "counts", key: rowKey(bound), value: undefined });
    }
    for (let bucket = 0; bucket < this.#bounds.length; bucket++) {
      if (this.#isChanged[bucket])
        rows.push(countRow(this.#bounds[bucket] as string, this.#counts[bucket] as number));
    }
    this.#removed.clear();
    this.#isChanged.fill(false);
    return rows;
  }

  #split(bucket: number, maxKeys: number, list: KeyLister): void {
    const bounds = [this.#bounds[bucket] as string];
    const counts: number[] = [];
    let left = this.#counts[bucket] as number;
    let count = 0;
    let previous = "";
    // The last part's count is whatever remains, so its keys need not be visited.
    list(bounds[0] as string, this.#bounds[bucket + 1], (key) => {
      if (count >= maxKeys / 2) {
        const separator = separatorOf(previous, key);
        // A bound must be shorter than a folded key, so keys with a very long common prefix cannot
        // be separated.
        if (separator.length < foldedKeyBytes) {
          bounds.push(separator);
          counts.push(count);
          left -= count;
          count = 0;
          if (left <= maxKeys) return false;
        }
      }
      count++;
      previous = key;
      return undefined;
    });
    counts.push(left);
    this.#bounds.splice(bucket, 1, ...bounds);
    this.#counts.splice(bucket, 1, ...counts);
    this.#isChanged.splice(bucket, 1, ...bounds.map(() => true));
    for (const bound of bounds) this.#removed.delete(bound);
  }

  /** Joins a bucket with the previous one if both are small. */
  #join(bucket: number): void {
    const sum = (this.#counts[bucket] as number) + (this.#counts[bucket - 1] as number);
    if (sum > maxBucketKeys / 4) return;
    const bound = this.#bounds[bucket] as string;
    this.#counts[bucket - 1] = sum;
    this.#counts.splice(bucket, 1);
    this.#bounds.splice(bucket, 1);
    this.#isChanged.splice(bucket - 1, 2, true);
    this.#removed.add(bound);
  }

  /** Returns the bucket of `key`, which is the last one whose lower bound is at or below it. */
  #bucketOf(key: string): number {
    const bounds = this.#bounds;
    const guess = this.#last;
    if (guess < bounds.length && (bounds[guess] as string) <= key) {
      const upper = bounds[guess + 1];
      if (upper === undefined || key < upper) return guess;
    }
    const at = lowerBound(bounds, key);
    this.#last = at < bounds.length && bounds[at] === key ? at : at - 1;
    return this.#last;
  }
}

/** Builds the rows of the `counts` table from all live keys, added in ascending order. */
export class CountsBuilder {
  readonly #rows: StagedRow[] = [];
  #bound = "";
  #count = 0;
  #previous = "";

  add(key: string): void {
    if (this.#count >= builtBucketKeys) {
      const separator = separatorOf(this.#previous, key);
      if (separator.length < foldedKeyBytes) {
        this.#close();
        this.#bound = separator;
      }
    }
    this.#count++;
    this.#previous = key;
  }

  /** Counts the next key without its text, unless a bucket's bound may need it. Returns whether it did. */
  tryAddUnnamed(): boolean {
    if (this.#count + 1 >= builtBucketKeys) return false;
    this.#count++;
    return true;
  }

  finish(): readonly StagedRow[] {
    this.#close();
    return this.#rows;
  }

  #close(): void {
    this.#rows.push(countRow(this.#bound, this.#count));
    this.#count = 0;
  }
}

function countRow(bound: string, count: number): StagedRow {
  const value = Buffer.allocUnsafe(4);
  writeUint32(value, 0, count);
  return { table: "counts", key: rowKey(bound), value };
}

/** Returns the shortest string that is greater than `below` and at most `above`. */
function separatorOf(below: string, above: string): string {
  let length = 0;
  while (length < below.length && below.charCodeAt(length) === above.charCodeAt(length)) length++;
  return above.slice(0, length + 1);
}

function rowKey(bound: string): Buffer {
  return latin1Bytes(`\x01${bound}`);
}
