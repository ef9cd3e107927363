// Decides what a start does with a log that shows a sign of loss. It is a pure function, and its test
// runs it over every combination of the facts.

import { assert } from "../../../../base/assert.ts";

export interface LogFacts {
  /** True if the log cannot be opened as it is. Otherwise it may merely have been longer. */
  readonly isDamaged: boolean;
  /** True if the operator or a leader has said that the log is outdated. */
  readonly isKnownOutdated: boolean;
  /**
   * `whole` means that every entry after the database's position is readable, and that these are the
   * latest files. `readable` means only the former.
   */
  readonly extent: "whole" | "readable" | "partial";
  /** True if intact entries exist that do not continue the log. */
  readonly hasRemnants: boolean;
  /** A member has promised nothing before the first election, which is in term 2. */
  readonly term: "founding" | "known" | "unknown";
  /** `dropped` means that the operator forces a new cluster. */
  readonly otherVoters: "some" | "none" | "dropped";
  /** `off` forbids changes to a damaged log. */
  readonly repair: "off" | "on" | "acceptsLoss";
}

/**
 * - `refuse`: the member does not start, and no file changes.
 * - `keepAlone`: the log is opened as it is, because no peer could supply anything that it lacks.
 * - `keep`, `rebuild`: nothing is lost. The log is opened as it is, or rewritten from what is intact.
 * - `keepInDoubt`, `rebuildInDoubt`: the same, after a doubt has been made durable.
 * - `rebuildWithLoss`: the log is rewritten without the unreadable entries, as the operator has asked.
 */
export type LogDecision =
  | "refuse"
  | "keepAlone"
  | "keep"
  | "rebuild"
  | "keepInDoubt"
  | "rebuildInDoubt"
  | "rebuildWithLoss";

const [yes, no, any] = [true, false, undefined];

// biome-ignore format: The columns are aligned.
const table = [
  // damaged  mayRebuild  alone  mayHaveLost  remnants  acceptsLoss
  [[ yes,     no,         any,   any,         any,      any ], "refuse"],
  [[ yes,     yes,        yes,   no,          any,      any ], "rebuild"],
  [[ yes,     yes,        yes,   yes,         any,      no  ], "refuse"],
  [[ yes,     yes,        yes,   yes,         any,      yes ], "rebuildWithLoss"],
  [[ yes,     yes,        no,    no,          any,      any ], "rebuild"],
  [[ yes,     yes,        no,    yes,         any,      any ], "rebuildInDoubt"],
  [[ no,      any,        yes,   any,         any,      any ], "keepAlone"],
  // Opening a log erases its torn write, so only a rebuild preserves the remnants in that write.
  [[ no,      yes,        no,    no,          yes,      any ], "rebuild"],
  [[ no,      yes,        no,    yes,         yes,      any ], "rebuildInDoubt"],
  [[ no,      yes,        no,    no,          no,       any ], "keep"],
  [[ no,      yes,        no,    yes,         no,       any ], "keepInDoubt"],
  [[ no,      no,         no,    no,          any,      any ], "keep"],
  [[ no,      no,         no,    yes,         any,      any ], "keepInDoubt"],
] as const;

export function decideLogRepair(facts: LogFacts): LogDecision {
  const { extent, term, repair } = facts;
  const alone = isAlone(facts);
  // A member without peers has no votes or acknowledgements to keep, only its entries.
  const mayHaveLost = alone
    ? extent === "partial"
    : term === "unknown" || (term === "known" && extent !== "whole");
  const columns = [
    facts.isDamaged,
    repair !== "off",
    alone,
    mayHaveLost,
    facts.hasRemnants,
    repair === "acceptsLoss",
  ];
  const [row, other] = table.filter(([cells]) =>
    cells.every((cell, at) => cell === any || cell === columns[at]),
  );
  assert(row !== undefined && other === undefined, "exactly one row must decide a log's repair");
  return row[1];
}

/** An outdated log may be from before the member had peers, so its membership proves nothing. */
export function isAlone({ otherVoters, isKnownOutdated }: LogFacts): boolean {
  return otherVoters === "dropped" || (otherVoters === "none" && !isKnownOutdated);
}
