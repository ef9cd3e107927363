// Defines the options of a read and builds its `RangeRequest`.

import { Kind } from "../../base/options/option-rules.ts";
import type { DeepPartial, RangeRequest } from "../../wire/generated/rpc.ts";
import {
  type CallOptions,
  callKinds,
  clientOptionRules,
  lookUpChoice,
  wholeNumber,
} from "../call-options.ts";
import { revisionKind, toWhole } from "./compat/fractional-revisions.ts";
import { rangeAdvice, type WireRange } from "./key-range.ts";

/** Selects the state that a read sees. By default, a read is linearizable. */
export interface ReadOptions extends CallOptions {
  /** Reads at this revision instead of the current one. */
  readonly revision?: number;
  /**
   * Reads the member's local state without confirming it with the leader. The result may be stale.
   */
  readonly serializable?: boolean;
}

/** The property by which the result of a read is sorted. */
export type SortTarget = "key" | "version" | "createRevision" | "modRevision" | "value";
/** The direction in which the result of a read is sorted. */
export type SortOrder = "ascending" | "descending";

/** Limits, sorts and filters a read of several keys. */
export interface RangeOptions extends ReadOptions {
  /**
   * Maximum number of pairs to return. By default, or with 0, there is no limit. The result's
   * `count` is not affected.
   */
  readonly limit?: number;
  /** The property to sort by, before `limit` applies. Defaults to "key". */
  readonly sortBy?: SortTarget;
  /** The sort order. Defaults to ascending when `sortBy` is set. */
  readonly order?: SortOrder;
  /** Omits the values from the result. */
  readonly keysOnly?: boolean;
  /** Omits the keys that were last modified before this revision. */
  readonly minModRevision?: number;
  /** Omits the keys that were last modified after this revision. */
  readonly maxModRevision?: number;
  /** Omits the keys that were created before this revision. */
  readonly minCreateRevision?: number;
  /** Omits the keys that were created after this revision. */
  readonly maxCreateRevision?: number;
}

export const rangeRules = clientOptionRules<RangeOptions & { readonly countOnly?: boolean }>(
  "a read",
  {
    ...callKinds,
    revision: revisionKind,
    serializable: Kind.boolean,
    limit: wholeNumber,
    sortBy: Kind.text,
    order: Kind.text,
    keysOnly: Kind.boolean,
    countOnly: Kind.boolean,
    minModRevision: revisionKind,
    maxModRevision: revisionKind,
    minCreateRevision: revisionKind,
    maxCreateRevision: revisionKind,
  },
  rangeAdvice,
);

const sortTargets = { key: 0, version: 1, createRevision: 2, modRevision: 3, value: 4 } as const;
const sortOrders = { ascending: 1, descending: 2 } as const;

export function rangeRequest(
  range: WireRange,
  options: RangeOptions & { readonly countOnly?: boolean },
): DeepPartial<RangeRequest> {
  const isSorted = options.sortBy !== undefined || options.order !== undefined;
  return {
    key: range.key,
    rangeEnd: range.rangeEnd,
    limit: options.limit ?? 0,
    revision: toWhole(options.revision),
    sortTarget: lookUpChoice(sortTargets, options.sortBy ?? "key"),
    sortOrder: isSorted ? lookUpChoice(sortOrders, options.order ?? "ascending") : 0,
    serializable: options.serializable ?? false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: toWhole(options.minModRevision, Math.floor),
    maxModRevision: toWhole(options.maxModRevision),
    minCreateRevision: toWhole(options.minCreateRevision, Math.floor),
    maxCreateRevision: toWhole(options.maxCreateRevision),
  };
}
