// Resolves the --auto-compaction-* flags. The mode determines the unit of the retention.

import { parseDuration } from "../../base/text/durations.ts";
import { ConfigError } from "./config-error.ts";
import type { FlagSettings } from "./flags/flag-table.ts";

const hourMs = 3_600_000;

/**
 * Returns the mode with the retention in milliseconds or revisions, or undefined if automatic
 * compaction is disabled. A number without a unit counts hours in periodic mode. Throws a
 * ConfigError if the retention is invalid.
 */
export function resolveAutoCompaction({ mode, retention: text }: FlagSettings["autoCompaction"]) {
  const count = /^(\+?\d+)?$/.test(text) ? Number(text) : undefined;
  const fitsMode = mode === "periodic" || (count !== undefined && Number.isSafeInteger(count));
  const unit = mode === "periodic" ? hourMs : 1;
  const retention = count === undefined ? parseDuration(text) : count * unit;
  if (!fitsMode || retention === undefined || retention < 0) {
    const expected =
      mode === "periodic" ? 'hours or a duration, for example "5m"' : "a number of revisions";
    throw new ConfigError(`error parsing auto-compaction-retention: ${JSON.stringify(text)}`, {
      hint: `With --auto-compaction-mode ${mode}, the retention must be ${expected}.`,
    });
  }
  return retention === 0 ? undefined : { mode, retention };
}
