// Which backups belong together: a full one and the increments that go on from it, each from the one before. An
// increment names its predecessor by its SHA-256, so that backups of other servers or other times never mix.

import { join } from "node:path";
import { isDirectory } from "../../io/disk/directory-access.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { type FullBackup, readFullBackup } from "./full-backup.ts";
import {
  BackupError,
  type IncrementFacts,
  isIncrement,
  readIncrement,
} from "./increment-reader.ts";

export const FULL_SUFFIX = ".db";
export const INCREMENT_SUFFIX = ".inc";

export interface Backups {
  readonly fulls: readonly FullBackup[];
  readonly increments: readonly IncrementFacts[];
  readonly damaged: readonly { readonly path: string; readonly error: BackupError }[];
}

export interface Chain {
  readonly full: FullBackup;
  readonly increments: readonly IncrementFacts[];
}

/** A moment that a chain knows the state of. */
export interface KnownMoment {
  readonly time: string;
  readonly revision: number;
}

/**
 * Reads what lies at `paths`, files or folders of them. Increments are read and checked whole; full backups only with
 * `verify`. Rejects with a BackupError for a path that is not there.
 */
export async function readBackups(
  disk: Disk,
  paths: readonly string[],
  options: { readonly verify: boolean },
): Promise<Backups> {
  const fulls: FullBackup[] = [];
  const increments: IncrementFacts[] = [];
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
      (name) => name.endsWith(FULL_SUFFIX) || name.endsWith(INCREMENT_SUFFIX),
    );
    files.push(...names.map((name) => join(path, name)));
  }
  return files;
}

/** From each full backup as far as increments lead; where they part, the way that leads further. */
export function chainsOf(backups: Backups): Chain[] {
  return backups.fulls.map((full) => ({
    full,
    increments: longest(full.sha256, full.revision, backups.increments),
  }));
}

function longest(
  sha256: string,
  revision: number,
  all: readonly IncrementFacts[],
): readonly IncrementFacts[] {
  let best: readonly IncrementFacts[] = [];
  for (const next of all) {
    const { since, previous } = next.header;
    const follows = previous ? previous.sha256 === sha256 : since === revision;
    // Each one ends above where it begins, so this comes to an end.
    if (!follows || since !== revision || next.end.revision <= since) continue;
    const rest = [next, ...longest(next.sha256, next.end.revision, all)];
    if (lastOf(rest) > lastOf(best)) best = rest;
  }
  return best;
}

function lastOf(increments: readonly IncrementFacts[]): number {
  return increments.at(-1)?.end.revision ?? 0;
}

export function endRevision({ full, increments }: Chain): number {
  return Math.max(full.revision, lastOf(increments));
}

/** The moments whose state is known, the earliest first. */
export function knownMoments({ full, increments }: Chain): KnownMoment[] {
  const fullTime = increments[0]?.header.previous?.time ?? full.time;
  return [
    { time: fullTime, revision: full.revision },
    ...increments.map(({ end }) => ({ time: end.time, revision: end.revision })),
  ];
}

/** The chain that ends last. */
export function latestChain(chains: readonly Chain[]): Chain | undefined {
  let latest: Chain | undefined;
  for (const chain of chains) {
    if (latest === undefined || endRevision(chain) >= endRevision(latest)) latest = chain;
  }
  return latest;
}

/** A chain that has the store at `revision`, with as few increments as possible. */
export function chainFor(chains: readonly Chain[], revision: number): Chain | undefined {
  // A store begins at revision 1.
  const able = chains.filter(
    (chain) =>
      Math.max(1, chain.full.compactRevision) <= revision && endRevision(chain) >= revision,
  );
  const before = able.filter(({ full }) => full.revision <= revision);
  const byRevision = (a: Chain, b: Chain) => b.full.revision - a.full.revision;
  const [chosen] = before.length > 0 ? before.sort(byRevision) : able;
  if (chosen === undefined) return undefined;
  const increments = chosen.increments.filter(({ header }) => header.since < revision);
  return { full: chosen.full, increments };
}
