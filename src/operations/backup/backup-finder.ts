// Finds a restore's target while reading as little as possible. It reads the metadata of the full
// backups, and then follows only the chains that can hold the target. File names show which
// increments to try next, but only hashes decide what belongs to a chain.
//
// A file that cannot be read causes a warning. It fails the restore only if it may hold changes that
// the user has asked for.

import { mapConcurrently } from "../../base/async/concurrently.ts";
import { OperationError } from "../../base/operation-error.ts";
import { BackupError, isDamage } from "./backup-errors.ts";
import { type BackupName, parseBackupName } from "./backup-names.ts";
import {
  type Backups,
  type Chain,
  chainFor,
  chainsOf,
  type DamagedBackup,
  descendantsOf,
  endRevision,
  endTime,
  identityOf,
  isSameCluster,
  isUnconfirmed,
  restorePoints,
  startTime,
} from "./chain.ts";
import type { FullBackup } from "./full-backup.ts";
import { type Backup, maxConcurrentReads, readBackup, sortBackups } from "./read-backups.ts";
import { chooseTarget, isInChoice, type RestoreTarget, type Wanted } from "./restore-target.ts";
import type { StoredFile } from "./storage.ts";

export interface Candidate extends StoredFile {
  /** True if the user gave this file's path, rather than that of its folder. */
  readonly isArgument?: boolean;
}

interface Entry extends Candidate {
  /** The revisions in the file, according to its generated name or else its contents. */
  range: BackupName | undefined;
  contents?: Backup | DamagedBackup;
}

export class BackupFinder {
  readonly #entries: readonly Entry[];
  readonly #wanted: Wanted;
  readonly #warn: (message: string) => void;
  /** The files by the revision at which they start. */
  readonly #bySince = new Map<number | undefined, Entry[]>();

  constructor(files: readonly Candidate[], wanted: Wanted, warn: (message: string) => void) {
    this.#entries = files.map((file) => ({ ...file, range: parseBackupName(file.path) }));
    this.#wanted = wanted;
    this.#warn = warn;
  }

  /** Rejects with an OperationError if no backup, or no unambiguous one, has the wanted state. */
  async find(): Promise<RestoreTarget> {
    const wanted = this.#wanted;
    const { revision = Number.POSITIVE_INFINITY, timeMs = Number.POSITIVE_INFINITY } = wanted;
    const chosen = await this.#readFulls((path) => isInChoice(wanted, path));
    const fulls = chosen.filter(({ isRejected }) => !isRejected || wanted.chain !== undefined);
    for (const { path } of chosen.filter(({ isRejected }) => isRejected))
      this.#warn(`the cluster has contradicted the chain of ${path}, so only --chain restores it`);
    // The first increment records a chain's cluster and the time of its full backup.
    await this.#read(fulls.flatMap((full) => this.#startingAt(full.revision, "increment")));
    const begun = chainsOf({ ...this.#backups(), fulls }).filter(
      (chain) => chain.full.revision <= revision && startTime(chain) <= timeMs,
    );
    await this.#follow(this.#withoutSuperseded(begun), revision, timeMs);

    const chains = () => chainsOf({ ...this.#backups(), fulls });
    if (wanted.revision === undefined ? begun.length === 0 : !chainFor(chains(), revision)) {
      // The error lists the revisions that are available.
      if (wanted.revision !== undefined) await this.#follow(fulls);
      throwIfUnreadable(this.#between(0, revision + 1));
    }
    const target = chooseTarget(chains(), wanted, this.#warn);
    if (isUnconfirmed(target.chain)) {
      const { path } = target.chain.increments.at(-1) ?? target.chain.full;
      this.#warn(
        `no majority of the members has confirmed the chain up to ${path}, so it may hold one member's wrong data`,
      );
    }
    if (wanted.revision !== undefined) return target;
    if (wanted.timeMs !== undefined) this.#requireReadableUntil(timeMs, target, chains());
    else await this.#requireNothingAfter(target);
    await this.#checkOrphans(target);
    return target;
  }

  /** Reads a chain completely. Returns false if a file is damaged, which `find` then avoids. */
  async verify({ full, increments }: Chain): Promise<boolean> {
    const paths = new Set([full, ...increments].map(({ path }) => path));
    const entries = this.#entries.filter(({ path }) => paths.has(path));
    await this.#read(entries, true);
    return !entries.some(errorOf);
  }

  /** Also reads the files that users have named, because they can be of either kind. */
  async #readFulls(isChosen: (path: string) => boolean): Promise<FullBackup[]> {
    await this.#read(
      this.#entries.filter(
        ({ range, path }) => !range || (range.kind === "full" && isChosen(path)),
      ),
    );
    this.#bySince.clear();
    for (const entry of this.#entries) {
      const since = entry.range?.since;
      this.#bySince.set(since, [...(this.#bySince.get(since) ?? []), entry]);
    }
    return this.#backups().fulls.filter(({ path }) => isChosen(path));
  }

  /** Omits the chains that end before a later chain of their cluster starts. */
  #withoutSuperseded(chains: readonly Chain[]): FullBackup[] {
    const cuts: Chain[] = [];
    const fulls: FullBackup[] = [];
    for (const chain of chains.toSorted((a, b) => b.full.revision - a.full.revision)) {
      if (cuts.some((cut) => isSuccessor(cut, chain))) continue;
      if (this.#endsEarlierChains(chain.full)) cuts.push(chain);
      fulls.push(chain.full);
    }
    return fulls;
  }

  /** Reports whether no increment of another chain crosses or continues from this backup's revision. */
  #endsEarlierChains(full: FullBackup): boolean {
    return this.#entries.every(({ range, contents }) => {
      if (!range || range.since > full.revision || range.revision <= full.revision) return true;
      return contents !== undefined && follows(contents, full);
    });
  }

  /** Reads every branch that starts at `fulls`, until it reaches the revision or passes the time. */
  async #follow(
    fulls: readonly FullBackup[],
    lastRevision = Number.POSITIVE_INFINITY,
    timeMs = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    const reached = new Set<Backup>(fulls);
    for (const backup of reached) {
      const { revision } = rangeOf(backup);
      if (revision >= lastRevision || ("end" in backup && Date.parse(backup.end.time) > timeMs))
        continue;
      const next = this.#startingAt(revision, "increment");
      const ahead = next.filter(({ contents }) => contents === undefined);
      // Reading ahead hides the storage's latency. It stops where another chain may begin.
      for (const { range } of ahead) {
        const end = range?.revision ?? lastRevision;
        if (ahead.length >= maxConcurrentReads || end >= lastRevision) break;
        if (this.#startingAt(end, "full").length === 0)
          ahead.push(...this.#startingAt(end, "increment"));
      }
      await this.#read(ahead);
      const branches = next
        .flatMap(({ contents }) => contents ?? [])
        .filter((one) => follows(one, backup));
      for (const branch of branches) reached.add(branch);
      // At a fork, the chain is the branch that ends last.
      if (branches.length > 1 && Number.isFinite(Math.min(lastRevision, timeMs)))
        return this.#follow(fulls);
    }
  }

  /** Without --to the user expects the latest state, so the restore must not silently stop earlier. */
  async #requireNothingAfter({ chain, revision }: RestoreTarget): Promise<void> {
    let later = this.#between(revision, Number.POSITIVE_INFINITY);
    if (this.#wanted.chain !== undefined) {
      // The files from the next full backup on belong to later chains.
      const starts = this.#between(chain.full.revision, Number.POSITIVE_INFINITY).flatMap(
        ({ range }) => (range?.kind === "full" && range.since >= revision ? [range.since] : []),
      );
      later = this.#between(revision, Math.min(...starts));
    }
    // A damaged file with a name of the user's choice may be the latest of the user's own series.
    const mayBeLatest = ({ path, isArgument }: Entry) =>
      isArgument ||
      !parseBackupName(chain.full.path) ||
      (!this.#wanted.chain && path.endsWith(".inc"));
    const unknown = this.#entries.filter(
      (one) => !one.range && !isForeign(one) && mayBeLatest(one),
    );
    const lost = [...(await this.#unusable(later)), ...unknown];
    const rejected = chainsOf(this.#backups()).find(
      (one) => one.full.isRejected && endRevision(one) > revision && endTime(one) > endTime(chain),
    );
    if (rejected && this.#wanted.chain === undefined)
      throw gapError(`the latest chain, that of ${rejected.full.path}, is rejected`, revision);
    if (lost.length === 0) return;
    throwIfUnreadable([...this.#startingAt(revision, "full"), ...lost]);
    const count = lost.length === 1 ? "a backup is" : `${lost.length} backups are`;
    throw gapError(`${count} damaged or missing a predecessor`, revision);
  }

  /** Reports an orphan that is newer than the target. After a restore, its revision may be lower. */
  async #checkOrphans({ chain, revision }: RestoreTarget): Promise<void> {
    const { timeMs = Number.POSITIVE_INFINITY } = this.#wanted;
    const ends = new Map<number | undefined, number>();
    for (const { range } of this.#entries.filter((entry) => !errorOf(entry)))
      ends.set(range?.revision, (ends.get(range?.revision) ?? 0) + 1);
    // The names reveal a gap: more increments start at a revision than backups end there.
    const suspects = [...this.#bySince.keys()].flatMap((since = 0) => {
      const starting = this.#startingAt(since, "increment");
      return starting.length > (ends.get(since) ?? 0) ? starting : [];
    });
    await this.#read(suspects);
    const newer = suspects.filter(({ contents }) => {
      if (!contents || !("header" in contents)) return false;
      const lostMs = Date.parse((contents.header.previous ?? contents.end).time);
      return lostMs > endTime(chain) && lostMs <= timeMs;
    });
    const [orphan] = await this.#unusable(newer);
    if (orphan === undefined) return;
    const message = `${orphan.path} is newer than revision ${revision}, but is missing a predecessor`;
    if ((this.#wanted.chain ?? this.#wanted.timeMs) === undefined)
      throw gapError(message, revision);
    this.#warn(message);
  }

  /** Returns the entries that belong to no chain. Only following every chain can show that. */
  async #unusable(entries: readonly Entry[]): Promise<Entry[]> {
    if (entries.length > 0) await this.#follow(await this.#readFulls(() => true));
    const backups = this.#backups();
    const usable = new Set<unknown>([...backups.fulls, ...descendantsOf(backups.fulls, backups)]);
    return entries.filter(({ contents }) => !usable.has(contents));
  }

  /** Throws if an archived or unreachable backup may be closer to the wanted time than the target. */
  #requireReadableUntil(timeMs: number, { revision }: RestoreTarget, chains: Chain[]): void {
    const next = chains
      .flatMap(restorePoints)
      .filter((point) => point.revision > revision && Date.parse(point.time) > timeMs)
      .reduce((lowest, point) => Math.min(lowest, point.revision), Number.POSITIVE_INFINITY);
    const closer = this.#between(revision, next);
    if (closer.length > 0) throwIfUnreadable([...this.#startingAt(revision, "full"), ...closer]);
  }

  /** Returns the files that end after the first revision and start before the second. */
  #between(after: number, before: number): Entry[] {
    return this.#entries.filter(
      ({ range }) => range && range.revision > after && range.since < before,
    );
  }

  #startingAt(revision: number, kind: BackupName["kind"]): Entry[] {
    return (this.#bySince.get(revision) ?? []).filter(({ range }) => range?.kind === kind);
  }

  #backups(): Backups {
    return sortBackups(this.#entries.flatMap(({ contents }) => contents ?? []));
  }

  async #read(entries: readonly Entry[], verify = false): Promise<void> {
    const unread = [...new Set(entries)].filter(({ contents }) => verify || !contents);
    await mapConcurrently(unread, maxConcurrentReads, async (entry) => {
      const contents = await readBackup(entry, { verify, skipsRows: !verify }).catch((error) =>
        error instanceof OperationError ? { path: entry.path, error } : Promise.reject(error),
      );
      entry.contents = contents;
      if (!("error" in contents)) entry.range = rangeOf(contents);
      else if (!isForeign(entry)) this.#warn(contents.error.message);
    });
  }
}

function gapError(message: string, revision: number): BackupError {
  const hint = `run \`portal backup verify\` for details, or pass --to ${revision} to restore the intact backups`;
  return new BackupError(message, hint);
}

function rangeOf(backup: Backup): BackupName {
  return "header" in backup
    ? { kind: "increment", since: backup.header.since, revision: backup.end.revision }
    : { kind: "full", since: backup.revision, revision: backup.revision };
}

function follows(next: Backup | DamagedBackup, backup: Backup): next is Backup {
  if (!("header" in next) || next.header.since !== rangeOf(backup).revision) return false;
  return (next.header.previous ?? backup).sha256 === backup.sha256;
}

function isSuccessor(later: Chain, chain: Chain): boolean {
  return (
    later.full.revision > chain.full.revision &&
    startTime(later) >= endTime(chain) &&
    isSameCluster(identityOf(later), identityOf(chain))
  );
}

function errorOf({ contents }: Entry): OperationError | undefined {
  return contents && "error" in contents ? contents.error : undefined;
}

function isForeign(entry: Entry): boolean {
  return entry.mayBeForeign === true && isDamage(errorOf(entry));
}

function throwIfUnreadable(entries: readonly Entry[]): void {
  const error = entries.map(errorOf).findLast((each) => each && !isDamage(each));
  if (error) throw error;
}
