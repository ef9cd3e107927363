// How many live keys there are in any range without visiting them: counts of buckets of a few thousand keys, whose
// lower boundaries are in memory. Counts include what is not flushed yet; each flush writes the buckets that
// changed. Only the two buckets at the edges of a range have to be scanned.
//
// A row: 1 + lower boundary -> count (4 bytes).

import { latin1Bytes, readUint32, writeUint32 } from "../../../base/bytes.ts";
import { lowerBound } from "../../../base/collections/sorted-keys.ts";
import type { Tables } from "../../storage/backend.ts";
import type { KeySpan } from "../key-span.ts";
import type { StagedRow } from "../memtable/memtable.ts";
import { foldedKeyBytes } from "./folded-keys.ts";

/** Lists the live keys of a range in order; the visitor ends it by returning false. */
export type KeyLister = (
  start: string,
  end: string | undefined,
  visit: (key: string) => boolean | undefined,
) => void;

export const maxBucketKeys = 2048;
/** In a large store buckets grow up to this: else keys in no order would cost a row here for nearly each of theirs. */
const maxLargeBucketKeys = 16_384;
const bucketsWanted = 1024;
const splitKeysPerFlush = 16_384;
/** Leaves a bucket room to grow before it is split. */
const builtBucketKeys = 1536;

export class KeyCounts {
  /** Ascending; the first is "". Bucket i holds the keys from bounds[i] to below bounds[i + 1]. */
  readonly #bounds: string[] = [];
  readonly #counts: number[] = [];
  /** Since `takeChanged`. */
  readonly #isChanged: boolean[];
  readonly #removed = new Set<string>();
  #total = 0;
  /** The bucket used last; keys often come in runs. */
  #last = 0;

  /** Reads those of a database, or copies others. */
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

  /** Notes that `key` came to life (1) or died (-1). */
  add(key: string, change: 1 | -1): void {
    const bucket = this.#bucketOf(key);
    this.#counts[bucket] = (this.#counts[bucket] as number) + change;
    this.#total += change;
    this.#isChanged[bucket] = true;
  }

  /** The whole buckets within `span`, and their keys; undefined when there is none. */
  countWhole({ start, end }: KeySpan): (KeySpan & { readonly count: number }) | undefined {
    const bounds = this.#bounds;
    // No key is empty, so this start is that of the first bucket.
    const from = start === "\0" ? 0 : lowerBound(bounds, start);
    const to = end === undefined ? bounds.length : this.#bucketOf(end);
    if (from >= to) return undefined;
    let count = 0;
    for (let i = from; i < to; i++) count += this.#counts[i] as number;
    return { start: bounds[from] as string, end: bounds[to], count };
  }

  /** The whole buckets that `span` reaches into, and their keys. */
  countAround({ start, end }: KeySpan): (KeySpan & { readonly count: number }) | undefined {
    return this.countWhole({
      start: this.#bounds[this.#bucketOf(start)] as string,
      end: end === undefined ? end : this.#bounds[lowerBound(this.#bounds, end)],
    });
  }

  /** Splits what grew too large and joins what became small. Costs a scan of the buckets that are split. */
  balance(list: KeyLister): void {
    const maxKeys = Math.min(
      maxLargeBucketKeys,
      Math.max(maxBucketKeys, this.#total / bucketsWanted),
    );
    let splitKeys = 0;
    // Downwards, so that what is split or joined moves no bucket that is still to come.
    for (let bucket = this.#bounds.length - 1; bucket >= 0; bucket--) {
      if (!this.#isChanged[bucket]) continue;
      const count = this.#counts[bucket] as number;
      // Keys in no order fill all buckets at about the same time: most can wait for a later flush.
      if (count > (splitKeys < splitKeysPerFlush ? maxKeys : 2 * maxKeys)) {
        this.#split(bucket, maxKeys, list);
        splitKeys += count;
      } else if (bucket > 0) this.#join(bucket);
    }
  }

  /** The rows of all buckets that changed since the last call, as they are now. */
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
    // The last part's count follows from the others', so its keys need not be visited.
    list(bounds[0] as string, this.#bounds[bucket + 1], (key) => {
      if (count >= maxKeys / 2) {
        const separator = separatorOf(previous, key);
        // Keys that only differ far behind can not be told apart by a boundary.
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

  /** Joins a bucket with the one before it when both are small. */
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

  /** The bucket that `key` belongs to: the last whose boundary is not above it. */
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

/** Makes the rows of a database whose live keys are listed once, in order. */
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

/** The shortest text that is above `below` and not above `above`. */
function separatorOf(below: string, above: string): string {
  let length = 0;
  while (length < below.length && below.charCodeAt(length) === above.charCodeAt(length)) length++;
  return above.slice(0, length + 1);
}

function rowKey(bound: string): Buffer {
  return latin1Bytes(`\x01${bound}`);
}
