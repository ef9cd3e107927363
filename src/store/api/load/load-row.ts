// The counts of one caller for one prefix or key in one interval.

import type { Caller } from "../../member/admission/caller.ts";

export const loadCounts = [
  "calls",
  "writes",
  "receivedBytes",
  "sentBytes",
  "timeUs",
  "watches",
  "leaseGrants",
  "leaseRenewals",
  "refusals",
] as const;

/** The counts of one caller and prefix. `PrefixLoad` in rpc.proto describes them. */
export class LoadRow {
  /** Undefined for the callers beyond the limit. */
  readonly caller: Caller | undefined;
  readonly prefix: Buffer;
  readonly level: number;
  /** The rows of the next level, by the hash of that level. */
  children: Map<number, LoadRow> | undefined = undefined;
  /**
   * The rows of the busiest keys, whose counts this row lacks (hot-keys.ts). The `prefix` of each is a
   * whole key if `isKey` is set, and otherwise the start of a range or of a long key.
   */
  keys: readonly LoadRow[] = [];
  isKey = false;
  /** The number of calls whose key had no row, and the one at which a key is replaced next. */
  misses = 0;
  nextReplacement = 0;
  /** False once the interval has ended, or the row has been replaced. */
  isOpen = true;
  calls = 0;
  writes = 0;
  receivedBytes = 0;
  sentBytes = 0;
  timeUs = 0;
  watches = 0;
  leaseGrants = 0;
  leaseRenewals = 0;
  refusals = 0;

  constructor(caller: Caller | undefined, prefix: Buffer, level: number) {
    this.caller = caller;
    this.prefix = prefix;
    this.level = level;
  }

  /** Reports whether key[start, end) begins with the prefix, whose first `known` bytes match. */
  covers(key: Uint8Array, start: number, end: number, known: number): boolean {
    const { prefix } = this;
    if (prefix.length > end - start) return false;
    for (let at = prefix.length - 1; at >= known; at--)
      if (prefix[at] !== key[start + at]) return false;
    return true;
  }
}
