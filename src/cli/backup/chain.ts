// Groups backups into chains. A chain is a full backup followed by increments, each of which
// continues from the previous backup. An increment identifies its predecessor by SHA-256, so
// backups from different servers or histories are never mixed.

import { join } from "node:path";
import { isDirectory } from "../../io/disk/directory-access.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { type FullBackup, readFullBackup } from "./full-backup.ts";
import { BackupError, type IncrementInfo, isIncrement, readIncrement } from "./increment-reader.ts";

export const fullSuffix = ".db";
export const incrementSuffix = ".inc";

export interface Backups {
  readonly fulls: readonly FullBackup[];
  readonly increments: readonly IncrementInfo[];
  readonly damaged: readonly { readonly path: string; readonly error: BackupError }[];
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

/**
 * Reads the backups at `paths`, which are files or directories. Increments are always verified in
 * full, and full backups only if `verify` is set. Files that cannot be used are listed in
 * `damaged`.
 */
export async function readBackups(
  disk: Disk,
  paths: readonly string[],
  options: { readonly verify: boolean },
): Promise<Backups> {
  const fulls: FullBackup[] = [];
  const increments: IncrementInfo[] = [];
  const damaged: { path: string; error: BackupError }[] = [];
  for (const path of await filesOf(disk, paths)) {
    try {
      if (await isIncrement(disk, path)) increments.push(await readIncrement(disk, path));
      else fulls.push(await readFullBackup(disk, path, options));
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      damaged.push({ path, error });
    }
  }
  return { fulls, increments, damaged };
}

async function filesOf(disk: Disk, paths: readonly string[]): Promise<string[]> {
  const files: string[] = [];
  for (const path of paths) {
    if (!(await isDirectory(path))) {
      files.push(path);
      continue;
    }
    const names = (await disk.list(path)).filter(
      (name) => name.endsWith(fullSuffix) || name.endsWith(incrementSuffix),
    );
    files.push(...names.map((name) => join(path, name)));
  }
  return files;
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
  let latest: Chain | undefined;
  for (const chain of chains) {
    if (latest === undefined || endRevision(chain) >= endRevision(latest)) latest = chain;
  }
  return latest;
}

/** Returns a chain that can restore `revision`, with as few increments as possible. */
export function chainFor(chains: readonly Chain[], revision: number): Chain | undefined {
  // The first revision of a store is 1.
  const candidates = chains.filter(
    (chain) =>
      Math.max(1, chain.full.compactRevision) <= revision && endRevision(chain) >= revision,
  );
  const before = candidates.filter(({ full }) => full.revision <= revision);
  const byRevision = (a: Chain, b: Chain) => b.full.revision - a.full.revision;
  const [chosen] = before.length > 0 ? before.sort(byRevision) : candidates;
  if (chosen === undefined) return undefined;
  const increments = chosen.increments.filter(({ header }) => header.since < revision);
  return { full: chosen.full, increments };
}
