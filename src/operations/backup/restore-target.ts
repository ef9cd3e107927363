// Selects the chain and the revision that `portal restore` restores. It refuses to guess if backups
// are missing, or if the backups of different clusters could be meant.

import { basename } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import {
  type Backups,
  type Chain,
  chainFor,
  chainsOf,
  endRevision,
  endTime,
  identityOf,
  isSameCluster,
  latestChain,
  orphansOf,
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

/** Throws an OperationError if the flags select no backup, or an ambiguous one. */
export function chooseTarget(
  backups: Backups,
  { to, chain: name }: TargetFlags,
  warn: (message: string) => void,
): RestoreTarget {
  const chains = chainsOf(backups).filter(
    ({ full }) => name === undefined || name === full.path || name === basename(full.path),
  );
  const latest = latestChain(chains);
  if (latest === undefined) {
    throw new OperationError(
      "no full backup found",
      name === undefined
        ? "check the directory or S3 prefix, which must hold the full backup that starts a chain; for a stopped member's data directory, use `portal snapshot restore`"
        : "--chain takes the name of a full backup, as `portal backup verify` lists it",
    );
  }
  if (to === undefined) {
    requireCompleteChain(backups, latest);
    requireOneHistory(chains, latest, Number.POSITIVE_INFINITY);
    return targetAt(ofSameCluster(chains, latest), endRevision(latest));
  }
  if (/^\d+$/.test(to)) {
    const target = targetAt(chains, Number(to));
    const own = new Set(ofSameCluster(chains, target.chain));
    const others = chains.filter((chain) => !own.has(chain) && chain.full !== target.chain.full);
    const other = chainFor(others, target.revision);
    if (other) warn(`${other.full.path} of another cluster also has revision ${to}; see --chain`);
    return target;
  }
  const wanted = Date.parse(to);
  if (Number.isNaN(wanted)) {
    throw new UsageError(
      `--to: "${to}" is neither a revision nor a time`,
      "write a time like 2026-11-21T10:30:00Z",
    );
  }
  return targetAtTime(chains, wanted);
}

/** Returns the time of the first backup that contains the target's revision. */
export function timeOfTarget({ chain, revision, time }: RestoreTarget): string {
  const point = restorePoints(chain).find((each) => each.revision >= revision);
  return time ?? point?.time ?? chain.full.time;
}

/**
 * Throws if a backup is damaged or orphaned. Without --to the user expects the latest state, so the
 * restore must not silently stop earlier.
 */
function requireCompleteChain(backups: Backups, latest: Chain): void {
  const problems = orphansOf(backups).length + backups.damaged.length;
  if (problems === 0) return;
  throw new OperationError(
    `${problems === 1 ? "a backup is" : `${problems} backups are`} damaged or missing a predecessor`,
    `run \`portal backup verify\` for details, or pass --to ${endRevision(latest)} to restore the intact backups`,
  );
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
  throw new OperationError(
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
