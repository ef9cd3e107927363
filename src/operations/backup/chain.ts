// Groups backups into chains. A chain is a full backup followed by increments, each of which
// continues from the previous backup. An increment identifies its predecessor by SHA-256, so
// backups from different servers or histories are never mixed.

import type { BackupError } from "./backup-errors.ts";
import { parseBackupName } from "./backup-names.ts";
import type { FullBackup } from "./full-backup.ts";
import type { IncrementInfo } from "./increment-reader.ts";

export interface Backups {
  readonly fulls: readonly FullBackup[];
  readonly increments: readonly IncrementInfo[];
  readonly damaged: readonly DamagedBackup[];
}

export interface DamagedBackup {
  readonly path: string;
  readonly error: BackupError;
}

export interface Chain {
  readonly full: FullBackup;
  readonly increments: readonly IncrementInfo[];
}

/** A point in time at which the store's revision is known. */
export interface RestorePoint {
  readonly time: string;
  readonly revision: number;
}

/** Identifies a cluster. Only increments record its ID, and only full backups its members. */
export interface ClusterIdentity {
  readonly id: string | undefined;
  readonly memberIds: readonly string[];
}

/**
 * Builds one chain for each full backup. At a fork, the chain follows the branch that reaches the
 * highest revision.
 */
export function chainsOf(backups: Backups): Chain[] {
  // Visit the newest increments first, so that each one's successors are already known. Following
  // every branch instead would take exponential time if each file is present twice.
  const branchesSince = new Map<number, Branch[]>();
  const bestAfter = (sha256: string, revision: number) => {
    let best: Branch | undefined;
    for (const branch of branchesSince.get(revision) ?? []) {
      const { previous } = branch.first.header;
      const follows = previous === undefined || previous.sha256 === sha256;
      if (follows && branch.lastRevision > (best?.lastRevision ?? 0)) best = branch;
    }
    return best;
  };
  for (const first of backups.increments.toSorted((a, b) => b.header.since - a.header.since)) {
    const { header, end, sha256 } = first;
    if (end.revision <= header.since) continue;
    const rest = bestAfter(sha256, end.revision);
    const branches = branchesSince.get(header.since) ?? [];
    branches.push({ first, rest, lastRevision: rest?.lastRevision ?? end.revision });
    branchesSince.set(header.since, branches);
  }
  return backups.fulls.map((full) => {
    const increments: IncrementInfo[] = [];
    for (let branch = bestAfter(full.sha256, full.revision); branch; branch = branch.rest)
      increments.push(branch.first);
    return { full, increments };
  });
}

/** An increment, followed by the successors that reach the highest revision. */
interface Branch {
  readonly first: IncrementInfo;
  readonly rest: Branch | undefined;
  readonly lastRevision: number;
}

/** Returns the increments that follow from `fulls` on any branch. */
export function descendantsOf(fulls: readonly FullBackup[], backups: Backups): IncrementInfo[] {
  const hashes = new Set(fulls.map(({ sha256 }) => sha256));
  const revisions = new Set(fulls.map(({ revision }) => revision));
  return backups.increments
    .toSorted((a, b) => a.header.since - b.header.since)
    .filter(({ header: { previous, since }, end, sha256 }) => {
      const follows = revisions.has(since) && (!previous || hashes.has(previous.sha256));
      if (!follows || end.revision <= since) return false;
      hashes.add(sha256);
      revisions.add(end.revision);
      return true;
    });
}

/**
 * Returns the increments that lead back to no full backup. The shorter branch of a fork, which two
 * concurrent commands can create, is redundant but is not orphaned.
 */
export function orphansOf(backups: Backups): IncrementInfo[] {
  const reachable = new Set(descendantsOf(backups.fulls, backups));
  return backups.increments.filter((increment) => !reachable.has(increment));
}

export function identityOf({ full, increments }: Chain): ClusterIdentity {
  return { id: increments.at(-1)?.header.clusterId, memberIds: full.memberIds };
}

export function isSameCluster(a: ClusterIdentity, b: ClusterIdentity): boolean {
  if (a.id !== undefined && b.id !== undefined) return a.id === b.id;
  return a.memberIds.some((id) => b.memberIds.includes(id));
}

/** Prefers the time that the first increment recorded, because copying a file changes its time. */
export function startTime({ full, increments }: Chain): number {
  return Date.parse(increments[0]?.header.previous?.time ?? full.time);
}

export function endTime({ full, increments }: Chain): number {
  return Date.parse(increments.at(-1)?.end.time ?? full.time);
}

function lastRevisionOf(increments: readonly IncrementInfo[]): number {
  return increments.at(-1)?.end.revision ?? 0;
}

export function endRevision({ full, increments }: Chain): number {
  return Math.max(full.revision, lastRevisionOf(increments));
}

/** Returns the time and revision of each backup in the chain, earliest first. */
export function restorePoints({ full, increments }: Chain): RestorePoint[] {
  const fullTime = increments[0]?.header.previous?.time ?? full.time;
  return [
    { time: fullTime, revision: full.revision },
    ...increments.map(({ end }) => ({ time: end.time, revision: end.revision })),
  ];
}

/** Returns the chain that reaches the highest revision. */
export function latestChain(chains: readonly Chain[]): Chain | undefined {
  return chains.toSorted((a, b) => endRevision(b) - endRevision(a) || byPreference(a, b))[0];
}

/**
 * Orders chains by their full backups: generated names first, then the latest. Two full backups of
 * one revision can differ in their users and roles.
 */
function byPreference({ full: a }: Chain, { full: b }: Chain): number {
  const isNamed = ({ path }: FullBackup) => Number(parseBackupName(path) === undefined);
  return isNamed(a) - isNamed(b) || byRecency(a, b);
}

function byRecency(a: FullBackup, b: FullBackup): number {
  return (
    b.revision - a.revision ||
    b.authRevision - a.authRevision ||
    Date.parse(b.time) - Date.parse(a.time)
  );
}

/** Returns a chain that can restore `revision`, with as few increments as possible. */
export function chainFor(chains: readonly Chain[], revision: number): Chain | undefined {
  // The first revision of a store is 1.
  const candidates = chains.filter(
    (chain) =>
      Math.max(1, chain.full.compactRevision) <= revision && endRevision(chain) >= revision,
  );
  const before = candidates.filter(({ full }) => full.revision <= revision);
  const [chosen] =
    before.length > 0 ? before.sort((a, b) => byRecency(a.full, b.full)) : candidates;
  if (chosen === undefined) return undefined;
  const increments = chosen.increments.filter(({ header }) => header.since < revision);
  return { full: chosen.full, increments };
}

/** An increment's verdict covers the whole chain. Earlier releases and `--since` record none. */
export function isUnconfirmed({ full, increments }: Chain): boolean {
  return !(increments.at(-1)?.end.isConfirmed ?? !full.isUnconfirmed);
}
