// Decides which backups of a folder have expired. The unit is a full backup with the increments that
// descend from it. These invariants hold for every rule:
//
// - Only readable backups of the given cluster, with generated names, are deleted.
// - A rejected chain is neither counted nor deleted. It may hold writes that the cluster has lost.
// - Everything that a remaining backup depends on remains.
// - The newest full backup remains, and so does the chain that is being extended.
// - A backup is deleted before its predecessor, so an interrupted run leaves only valid chains.

import { parseBackupName } from "./backup-names.ts";
import {
  type Backups,
  type Chain,
  type ClusterIdentity,
  chainsOf,
  descendantsOf,
  identityOf,
  isSameCluster,
  orphansOf,
  startTime,
} from "./chain.ts";
import type { FullBackup } from "./full-backup.ts";
import type { Backup } from "./read-backups.ts";

/** A backup is kept if either limit keeps it. */
export interface RetentionRule {
  /** Number of full backups to keep. */
  readonly keep?: number | undefined;
  /** Every time in this period must stay restorable. */
  readonly keepForMs?: number | undefined;
  /** The age at which a chain is followed by a new one. `keep` also counts periods of this length. */
  readonly fullEveryMs?: number | undefined;
}

/** A chain that lasts less than this share of a period, such as an hour of a day, is part of a burst. */
const burstShare = 1 / 24;

export interface RetentionContext {
  readonly cluster: ClusterIdentity;
  /** The path of the full backup whose chain is being extended. */
  readonly current: string;
  readonly nowMs: number;
}

export interface RetentionPlan {
  /** The backups to delete, in that order. */
  readonly expired: readonly Backup[];
  /** The newest full backup. The caller must verify it before it deletes anything. */
  readonly newest: FullBackup | undefined;
}

export function planRetention(
  backups: Backups,
  rule: RetentionRule,
  { cluster, current, nowMs }: RetentionContext,
): RetentionPlan {
  const chains = newestFirst(
    chainsOf(backups).filter((chain) => isSameCluster(identityOf(chain), cluster)),
  );
  const old = new Set(
    expiredChains(chains, rule, nowMs).flatMap(({ full }) => (full.path === current ? [] : [full])),
  );
  const newest = chains[0]?.full;
  if (old.size === 0) return { expired: [], newest };

  const candidates = new Set<Backup>([...old, ...descendantsOf([...old], backups)]);
  // An orphan can restore nothing. It expires once it is older than every kept full backup.
  const oldestKept = chains.reduce(
    (oldest, { full }) => (old.has(full) ? oldest : Math.min(oldest, full.revision)),
    Number.POSITIVE_INFINITY,
  );
  for (const orphan of orphansOf(backups)) {
    if (orphan.header.since < oldestKept) candidates.add(orphan);
  }
  const keptFulls = backups.fulls.filter((full) => !old.has(full));
  for (const increment of descendantsOf(keptFulls, backups)) candidates.delete(increment);

  // Visiting successors first reveals what the remaining backups need, and is the order of deletion.
  const all = [...backups.increments, ...backups.fulls];
  const needed = new Set<string | number>();
  const expired: Backup[] = [];
  for (const backup of all.sort((a, b) => revisionOf(b) - revisionOf(a))) {
    const isNeeded = needed.has(backup.sha256) || needed.has(revisionOf(backup));
    const isOwn = !("header" in backup) || backup.header.clusterId === cluster.id;
    // A kept full backup with the same contents serves this one's successors as well.
    const isCopy = !("header" in backup) && keptFulls.some((f) => f.sha256 === backup.sha256);
    if (candidates.has(backup) && isOwn && isGenerated(backup) && (!isNeeded || isCopy)) {
      expired.push(backup);
    } else if ("header" in backup) {
      needed.add(backup.header.previous?.sha256 ?? backup.header.since);
    }
  }
  return { expired, newest };
}

/** Reports whether anything can have expired. It saves reading the increments of old chains. */
export function mayHaveExpired(
  fulls: readonly FullBackup[],
  rule: RetentionRule,
  nowMs: number,
): boolean {
  const chains = newestFirst(fulls.map((full) => ({ full, increments: [] })));
  return expiredChains(chains, rule, nowMs).length > 0;
}

/** Sorts the chains, and drops the rejected ones and those that a user named, which do not count towards a limit. */
function newestFirst(chains: readonly Chain[]): Chain[] {
  return chains
    .filter(({ full }) => isGenerated(full) && !full.isRejected)
    .sort((a, b) => startTime(b) - startTime(a) || b.full.revision - a.full.revision);
}

function expiredChains(chains: readonly Chain[], rule: RetentionRule, nowMs: number): Chain[] {
  const { keep = 1, keepForMs } = rule;
  if (rule.keep === undefined && keepForMs === undefined) return [];
  // A count of one asks for no history.
  const periodic = new Set(keep > 1 ? onePerPeriod(chains, rule.fullEveryMs).slice(0, keep) : []);
  return chains.filter((chain, index) => {
    const successor = chains[index - 1];
    if (successor === undefined || index < keep || periodic.has(chain)) return false;
    // A chain restores the times until its successor starts.
    return keepForMs === undefined || startTime(successor) <= nowMs - keepForMs;
  });
}

/**
 * Returns a chain for each period that has any, newest first, so that a burst of full backups cannot
 * displace the earlier ones. That is the period's longest chain. If all are part of a burst, it is
 * the first whose successor lacks its history, or else the last.
 */
function onePerPeriod(chains: readonly Chain[], periodMs: number | undefined): Chain[] {
  if (periodMs === undefined) return [];
  const byPeriod = new Map<number, { chain: Chain; rank: number }>();
  for (const [index, chain] of chains.entries()) {
    const successor = chains[index - 1] ?? chain;
    const lastedMs = startTime(successor) - startTime(chain);
    const hasOwnHistory = successor.full.compactRevision > chain.full.revision;
    const rank = lastedMs >= burstShare * periodMs ? lastedMs : Number(hasOwnHistory);
    const period = Math.floor(startTime(chain) / periodMs);
    const best = byPeriod.get(period);
    if (best === undefined || (rank > 0 && rank >= best.rank))
      byPeriod.set(period, { chain, rank });
  }
  return Array.from(byPeriod.values(), ({ chain }) => chain);
}

function isGenerated({ path }: Backup): boolean {
  return parseBackupName(path) !== undefined;
}

function revisionOf(backup: Backup): number {
  return "header" in backup ? backup.end.revision : backup.revision;
}
