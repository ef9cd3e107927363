// What the flags say about a member's upkeep: compaction, checks for corruption, space.

import { parseDuration } from "../../base/text/durations.ts";
import { ConfigError } from "./config-error.ts";
import { featuresFrom } from "./flags/feature-gates.ts";
import type { FlagValues } from "./flags/flag-table.ts";

export interface UpkeepSettings {
  /** History is compacted by itself; undefined: only when asked to. */
  readonly autoCompaction:
    | {
        readonly mode: "periodic" | "revision";
        /** Milliseconds, or revisions. */
        readonly retention: number;
      }
    | undefined;
  /** What one step of a compaction takes out, in versions, and the pause after it. */
  readonly compactionBatchLimit: number;
  readonly compactionSleepMs: number;
  /** Compare the data with other members' before serving. */
  readonly initialCorruptCheck: boolean;
  /** Time between comparisons of everything; 0: never. */
  readonly corruptCheckMs: number;
  /** Time between comparisons of what was noted at compactions; 0: never. */
  readonly compactHashCheckMs: number;
  /** Time between looks whether a downgrade is done; 0: never. */
  readonly downgradeCheckMs: number;
  /** Take the alarm for space back when there is space again. */
  readonly autoDisarm: boolean;
  /** Give back space at the start when that much would be won; 0: never. */
  readonly bootstrapDefragBytes: number;
  /** Applying for longer than this is worth a warning. */
  readonly warnApplyMs: number;
  /** So is a unary call. */
  readonly warnUnaryMs: number;
}

const compactionBatchDefault = 1000;
const compactionSleepDefaultMs = 10;
const hourMs = 3_600_000;

/** Throws ConfigError for a retention that can not be read. */
export function upkeepFrom(values: FlagValues): UpkeepSettings {
  const features = featuresFrom(values["feature-gates"]);
  return {
    autoCompaction: autoCompactionFrom(values),
    compactionBatchLimit: values["compaction-batch-limit"] || compactionBatchDefault,
    compactionSleepMs: values["compaction-sleep-interval"] || compactionSleepDefaultMs,
    initialCorruptCheck: features.has("InitialCorruptCheck"),
    corruptCheckMs: values["corrupt-check-time"],
    compactHashCheckMs: features.has("CompactHashCheck") ? values["compact-hash-check-time"] : 0,
    downgradeCheckMs: values["downgrade-check-time"],
    autoDisarm: values["auto-disarm"],
    bootstrapDefragBytes: values["bootstrap-defrag-threshold-megabytes"] * 1024 * 1024,
    warnApplyMs: values["warning-apply-duration"],
    warnUnaryMs: values["warning-unary-request-duration"],
  };
}

/** A bare number is hours, or revisions, by the mode. */
function autoCompactionFrom(values: FlagValues): UpkeepSettings["autoCompaction"] {
  const mode = values["auto-compaction-mode"];
  const text = values["auto-compaction-retention"];
  const count = /^\+?\d+$/.test(text) ? Number(text) : undefined;
  const isReadable = mode === "periodic" || (count !== undefined && Number.isSafeInteger(count));
  const unit = mode === "periodic" ? hourMs : 1;
  const retention = count === undefined ? parseDuration(text) : count * unit;
  if (!isReadable || retention === undefined || retention < 0) {
    const means =
      mode === "periodic" ? 'hours or a duration, for example "5m"' : "a number of revisions";
    throw new ConfigError(`error parsing auto-compaction-retention: ${JSON.stringify(text)}`, {
      hint: `With --auto-compaction-mode ${mode} it must be ${means}.`,
    });
  }
  return retention === 0 ? undefined : { mode, retention };
}
