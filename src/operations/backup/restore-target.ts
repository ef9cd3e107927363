// Selects the chain and the revision that `portal restore` restores. It refuses to guess if the
// backups of different clusters could be meant.

import { basename } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { BackupError, MissingRevisionError } from "./backup-errors.ts";
import {
  type Chain,
  chainFor,
  endRevision,
  endTime,
  identityOf,
  isSameCluster,
  latestChain,
  restorePoints,
  startTime,
} from "./chain.ts";

export interface TargetFlags {
  readonly to?: string;
  readonly chain?: string;
}

export interface RestoreTarget {
  readonly chain: Chain;
  readonly revision: number;
  /** The time of the selected backup. It is set only if --to was a time. */
  readonly time?: string;
}

/** The parsed flags. Without a revision and a time, the latest state is wanted. */
export interface Wanted {
  readonly chain?: string | undefined;
  readonly revision?: number;
  readonly timeMs?: number;
}

export function parseWanted({ to, chain }: TargetFlags): Wanted {
  if (to === undefined) return { chain };
  if (/^\d+$/.test(to)) return { chain, revision: Number(to) };
  if (!Number.isNaN(Date.parse(to))) return { chain, timeMs: Date.parse(to) };
  throw new UsageError(
    `--to: "${to}" is neither a revision nor a time`,
    "write a time like 2026-11-21T10:30:00Z",
  );
}

/** Reports whether --chain allows the full backup at `path`. */
export function isInChoice({ chain }: Wanted, path: string): boolean {
  return chain === undefined || chain === path || chain === basename(path);
}

/** Throws an OperationError if the flags select no backup, or an ambiguous one. */
export function chooseTarget(
  chains: readonly Chain[],
  { chain: name, revision, timeMs }: Wanted,
  warn: (message: string) => void,
): RestoreTarget {
  const latest = latestChain(chains);
  if (latest === undefined) {
    throw new BackupError(
      "no full backup found",
      name === undefined
        ? "check the directory or S3 prefix, which must hold the full backup that starts a chain; for a stopped member's data directory, use `portal snapshot restore`"
        : "--chain takes the name of a full backup, as `portal backup verify` lists it",
    );
  }
  if (timeMs !== undefined) return targetAtTime(chains, timeMs);
  if (revision === undefined) {
    requireOneHistory(chains, latest, Number.POSITIVE_INFINITY);
    return targetAt(ofSameCluster(chains, latest), endRevision(latest));
  }
  const target = targetAt(chains, revision);
  const own = new Set(ofSameCluster(chains, target.chain));
  const others = chains.filter((chain) => !own.has(chain) && chain.full !== target.chain.full);
  const other = chainFor(others, revision)?.full.path;
  if (other) warn(`${other} of another cluster also has revision ${revision}; see --chain`);
  return target;
}

/** Returns the time of the first backup that contains the target's revision. */
export function timeOfTarget({ chain, revision, time }: RestoreTarget): string {
  const point = restorePoints(chain).find((each) => each.revision >= revision);
  return time ?? point?.time ?? chain.full.time;
}

/**
 * Throws if another history was backed up between the start of `chosen` and `untilMs`. That is the
 * chain of another cluster, or one that starts later and still ends at a lower revision, as it does
 * after a restore without --bump-revision.
 */
function requireOneHistory(chains: readonly Chain[], chosen: Chain, untilMs: number): void {
  const own = new Set(ofSameCluster(chains, chosen));
  const rival = chains.find((chain) => {
    if (startTime(chain) > untilMs) return false;
    if (!own.has(chain)) return endTime(chain) > startTime(chosen);
    const isLater = chain.increments.length > 0 && startTime(chain) > endTime(chosen);
    return isLater && endRevision(chain) < endRevision(chosen);
  });
  if (rival === undefined) return;
  throw new OperationError(
    `${chosen.full.path} and ${rival.full.path} start the backups of different clusters or histories`,
    `choose one, as in --chain ${basename(rival.full.path)}; \`portal backup verify\` shows their times`,
  );
}

function ofSameCluster(chains: readonly Chain[], one: Chain): Chain[] {
  return chains.filter(
    (chain) => chain === one || isSameCluster(identityOf(chain), identityOf(one)),
  );
}

function targetAt(chains: readonly Chain[], revision: number): RestoreTarget {
  const chain = chainFor(chains, revision);
  if (chain !== undefined) return { chain, revision };
  const ranges = chains.map(
    (each) => `${Math.max(1, each.full.compactRevision)} to ${endRevision(each)}`,
  );
  if (ranges.length > 8) ranges.splice(1, ranges.length - 7, "others");
  throw new MissingRevisionError(
    `no backup has revision ${revision}`,
    `the backups cover revisions ${ranges.join(", and ")}`,
  );
}

/** Selects the latest backup that was taken at or before `timeMs`. */
function targetAtTime(chains: readonly Chain[], timeMs: number): RestoreTarget {
  const points = chains.flatMap((chain) =>
    restorePoints(chain).map((point) => ({ ...point, chain })),
  );
  points.sort((a, b) => Date.parse(a.time) - Date.parse(b.time) || a.revision - b.revision);
  const point = points.findLast(({ time }) => Date.parse(time) <= timeMs);
  if (point === undefined) {
    throw new OperationError(
      `the backups begin after ${new Date(timeMs).toISOString()}`,
      `the earliest backup was taken at ${points[0]?.time}`,
    );
  }
  requireOneHistory(chains, point.chain, timeMs);
  // Another chain may have the same revision with other contents.
  return { ...targetAt([point.chain], point.revision), time: point.time };
}
