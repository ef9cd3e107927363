// What a range asks for and what it gets, in etcd's terms.

import type { KeyNumbers } from "./zone-map.ts";

/** The numbers of RangeRequest's enums. */
export const SortOrder = { none: 0, ascend: 1, descend: 2 } as const;
export const SortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;

export interface RangeOptions {
  readonly key: Buffer;
  /** Exclusive. Absent: the one key; one zero byte: all keys from `key` on. */
  readonly rangeEnd?: Buffer;
  /** 0 or absent: the current revision. */
  readonly revision?: number;
  /** 0 or absent: no limit. */
  readonly limit?: number;
  readonly countOnly?: boolean;
  readonly keysOnly?: boolean;
  readonly sortOrder?: number;
  readonly sortTarget?: number;
  /** Bounds, both inclusive; 0 or absent: none. They filter what is returned, not what is counted. */
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
}

export interface RangeSummary {
  /** Keys in the range, before filters and limit. */
  readonly count: number;
  /** Whether the limit cut something off. */
  readonly more: boolean;
  /** The current revision, whatever revision was read. */
  readonly revision: number;
}

export type RangeFailure = { readonly error: "compacted" | "future" };

export type RangeResult = (RangeSummary & { readonly kvs: Uint8Array[] }) | RangeFailure;

/** Where the store stood when a request began: all its ranges are answered as of then. */
export interface ReadPoint {
  readonly revision: number;
  readonly compactRevision: number;
}

export function hasFilters(options: RangeOptions): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = options;
  return Boolean(minModRevision || maxModRevision || minCreateRevision || maxCreateRevision);
}

/** Whether the filters let through any key whose numbers lie between these two. */
export function mayPass(options: RangeOptions, least: KeyNumbers, most: KeyNumbers): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = options;
  if (minModRevision && most.main < minModRevision) return false;
  if (maxModRevision && least.main > maxModRevision) return false;
  if (minCreateRevision && most.create < minCreateRevision) return false;
  return !(maxCreateRevision && least.create > maxCreateRevision);
}
