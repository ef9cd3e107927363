// The options and results of a range request, in etcd's terms.

import type { KeyNumbers } from "../state/zone-map.ts";

/** The values of RangeRequest's enums. */
export const SortOrder = { none: 0, ascend: 1, descend: 2 } as const;
export const SortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;

export interface RangeOptions {
  readonly key: Buffer;
  /**
   * Exclusive upper bound. If absent, the range is the single key. One zero byte means no upper
   * bound.
   */
  readonly rangeEnd?: Buffer;
  /** Revision to read at. If 0 or absent, the current revision. */
  readonly revision?: number;
  /** Maximum number of keys to return. If 0 or absent, there is no limit. */
  readonly limit?: number;
  readonly countOnly?: boolean;
  readonly keysOnly?: boolean;
  readonly sortOrder?: number;
  readonly sortTarget?: number;
  /**
   * This and the next three bounds are inclusive, and are ignored if 0 or absent. They filter the
   * returned keys but do not affect the count.
   */
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
}

export interface RangeSummary {
  /** Number of keys in the range, before filters and the limit. */
  readonly count: number;
  /** Whether the limit truncated the result. */
  readonly more: boolean;
  /** The store's current revision, regardless of the revision that was read. */
  readonly revision: number;
}

export type RangeFailure = { readonly error: "compacted" | "future" };

export type RangeResult = (RangeSummary & { readonly kvs: Uint8Array[] }) | RangeFailure;

/**
 * The store's revisions when a request began. All ranges of the request are answered as of this
 * point.
 */
export interface ReadPoint {
  readonly revision: number;
  readonly compactRevision: number;
}

export function hasFilters(options: RangeOptions): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = options;
  return Boolean(minModRevision || maxModRevision || minCreateRevision || maxCreateRevision);
}

/** Returns whether the filters could accept a key whose numbers are between `min` and `max`. */
export function mayPass(options: RangeOptions, min: KeyNumbers, max: KeyNumbers): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = options;
  if (minModRevision && max.main < minModRevision) return false;
  if (maxModRevision && min.main > maxModRevision) return false;
  if (minCreateRevision && max.create < minCreateRevision) return false;
  return !(maxCreateRevision && min.create > maxCreateRevision);
}
