// Saves what is provably current in damaged data directories as a snapshot.
//
// Each database and each backup is a source, and so is the result of replaying the log. One source
// is the base. The others fill its gaps (combine-sources.ts), and the rest of the log is applied to
// the result (draft-replay.ts). If something is missing, the other bases that the log continues are
// tried too, and the one that saves the most keys wins.
//
// Invariants: the inputs are only read, and every key is either right or covered by the losses.
//
// Salvage is the last resort, so its assertions concern only its own bookkeeping. Nothing that was
// read from an input is asserted, not even the order of rows whose checksums are valid.

import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { latin1 } from "../../base/bytes.ts";
import { OperationError } from "../../base/operation-error.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { diskWithoutSync } from "../../io/disk/disk-without-sync.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { AuthKey } from "../../store/auth/auth-rows.ts";
import { rootUser } from "../../store/auth/auth-store.ts";
import { MetaKey } from "../../store/member/apply/state-machine.ts";
import { Membership } from "../../store/member/membership/membership.ts";
import { appendHash } from "../../store/member/snapshot/file-hash.ts";
import { writeDatabaseFile } from "../../store/member/snapshot/write-database-file.ts";
import { Store } from "../../store/mvcc/store.ts";
import type { KeyMeta } from "../../store/mvcc/tables/row-codec.ts";
import { type Backend, tableNames } from "../../store/storage/backend.ts";
import { Replayer } from "../backup/replayer.ts";
import type { StoppedMember } from "../backup/stopped-member.ts";
import { combineSources } from "./combine-sources.ts";
import { compareChanges, compareSources, otherHistory } from "./compare-sources.ts";
import { isPlaceholder } from "./draft.ts";
import { DraftReplay } from "./draft-replay.ts";
import { finishDraft, type Salvaged } from "./finish-draft.ts";
import { loggedValues } from "./logged-values.ts";
import { PooledLog } from "./pooled-log.ts";
import { type BackupFile, readBackup, readDirectory } from "./read-sources.ts";
import { positionOf, Source } from "./source.ts";
import { rowsOf, Workspace, writeRows } from "./workspace.ts";

export interface SalvageOptions {
  /** The member to salvage, followed by other members. The caller must hold their locks. */
  readonly members: readonly StoppedMember[];
  readonly backups: readonly BackupFile[];
  /** An empty directory for the working copies and the result. The caller removes it. */
  readonly folder: string;
}

export interface SalvageResult extends Salvaged {
  /** A durable snapshot in etcd's format. It gets its SHA-256 last. */
  readonly path: string;
  /** The damage that was found, and other warnings. */
  readonly notes: readonly string[];
}

type Attempt = Salvaged & { readonly backend: Backend };

/** A history that has diverged differs in its latest values, so a sample of those is enough. */
const maxComparedValues = 1000;

/** Rejects with an OperationError if nothing can be saved, or if the inputs contradict each other. */
export async function salvage(options: SalvageOptions, disk: Disk): Promise<SalvageResult> {
  const { members, backups, folder } = options;
  const workspace = new Workspace(disk, folder);
  const notes = new Set<string>();
  try {
    const sources: Source[] = [];
    for (const { dataDir } of members)
      sources.push(...(await readDirectory(dataDir, workspace, notes)));
    const logFolders = members.map(
      ({ dataDir, walDir }) => walDir ?? join(dataDir, "member", "wal"),
    );
    const log = await PooledLog.read(logFolders, sources, workspace);
    const [own] = sources;
    if (own && members[0]?.walDir !== undefined) requireOwnLog(own, log);
    if (own && own.index === undefined && own.name === members[0]?.dataDir)
      sources[0] = new Source({ ...own.options, minIndex: log.flushedIndex }, own.backend);
    for (const backup of backups) sources.push(await readBackup(backup, workspace));
    requireOneHistory(sources, notes);
    if (own) requireLoggedValues(own, sources, log);
    if (!own || tableNames.some((table) => own.gaps(table).length > 0) || !log.continues(own))
      await addReplays(sources, log, workspace);
    const best = await bestAttempt(sources, log, workspace);
    if (!best) {
      throw new OperationError(
        `cannot salvage ${members[0]?.dataDir}: it has no readable manifest, and its log does not reach back to an empty store or to a backup`,
        "check --wal-dir, pass a recent backup or another member's directory with --backup, or restore a backup",
      );
    }
    const { backend, ...salvaged } = best;
    assert(
      !sources.some((one) => one.backend === backend),
      "the result is a draft, never an input",
    );
    await workspace.clear(backend);
    const path = join(folder, "snapshot");
    const snapshot = backend.snapshot();
    await writeDatabaseFile({ snapshot, disk: diskWithoutSync(disk), path, clock }).finally(() =>
      snapshot.close(),
    );
    await appendHash(disk, path);
    return { ...salvaged, path, notes: [...notes] };
  } finally {
    await workspace.clear();
  }
}

function requireOwnLog(own: Source, { memberId }: PooledLog): void {
  const membership = new Membership(own.get("meta", MetaKey.members));
  if (memberId === undefined || membership.list().length === 0) return;
  if (membership.get(memberId) || membership.isRemoved(memberId)) return;
  throw new OperationError(
    `cannot salvage ${own.name}: the log belongs to member ${memberId.toString(16)}, which the database does not list`,
    "check --wal-dir",
  );
}

function requireOneHistory(sources: readonly Source[], notes: Set<string>): void {
  for (const [i, source] of sources.entries()) {
    const { name, kind } = source;
    let isConfirmed = false;
    for (const earlier of sources.slice(0, i)) {
      if (earlier.name === name) continue;
      const { conflict, overlaps } = compareSources(earlier, source);
      if (conflict) throw otherHistory([earlier.name, source.name], `revision ${conflict} differs`);
      const [ids, others] = [earlier.memberIds, source.memberIds];
      if (!overlaps && ids.length * others.length > 0 && !ids.some((id) => others.includes(id)))
        throw otherHistory([earlier.name, source.name], "they share neither a change nor a member");
      isConfirmed ||= overlaps;
    }
    if (kind === "backup" && !isConfirmed)
      notes.add(
        `${name} shares no readable change with the database; make sure that it is from this cluster`,
      );
  }
}

/** Compares values in the log with the other sources, where the database has lost its own copies. */
function requireLoggedValues(own: Source, sources: readonly Source[], log: PooledLog): void {
  const others = sources.filter(({ name }) => name !== own.name);
  if (others.length === 0 || own.holes.list.length === 0) return;
  const isWanted = ({ main, sub }: KeyMeta) =>
    own.holes.has(positionOf(main, sub)) && others.some((one) => main <= one.revision);
  let left = maxComparedValues;
  for (const [, { main, sub }, value] of loggedValues(own, log, isWanted)) {
    for (const other of others) {
      const [change] = other.changes(positionOf(main, sub));
      if (change?.position !== positionOf(main, sub) || isPlaceholder(change.value)) continue;
      if (!change.value?.equals(value))
        throw otherHistory([own.name, other.name], `revision ${main} differs`);
    }
    if (--left === 0) return;
  }
}

/** Replays the log from the empty store and from each backup, up to the newest database's index. */
async function addReplays(sources: Source[], log: PooledLog, workspace: Workspace): Promise<void> {
  const directories = sources.filter(({ kind }) => kind === "directory");
  const last =
    Math.max(0, ...directories.map(({ index }) => index ?? log.lastIndex)) || log.lastIndex;
  const empty = new Source({ name: "the log", kind: "log" }, await workspace.create());
  const backups = sources.filter(({ kind }) => kind === "backup");
  for (const start of [empty, ...backups]) {
    let { index = last } = start;
    if (index >= last || !log.fits(start) || !log.at(index + 1)) continue;
    const backend = await workspace.create();
    for (const table of tableNames) await writeRows(backend, table, rowsOf(start.backend, table));
    const replayer = new Replayer(Store.open({}, { backend }));
    for (let entry = log.at(index + 1); entry && index < last; entry = log.at(index + 1)) {
      replayer.apply(entry);
      index++;
      if (replayer.needsFlush) await replayer.store.flush(index);
    }
    await replayer.store.flush(index);
    const replayed = new Source({ name: start.name, kind: "log" }, backend);
    // A restore restarts the indexes, so those of an earlier backup can fit the log by chance.
    const differs = (one: Source) =>
      ((one.index ?? Number.NaN) >= index && one.revision < replayed.revision) ||
      ((one.index ?? Number.NaN) <= index && one.revision > replayed.revision) ||
      compareSources(one, replayed).conflict;
    if (directories.some(differs)) await workspace.remove(backend);
    else {
      for (const backup of start === empty ? backups : [])
        requireOneHistory([replayed, backup], new Set());
      sources.push(replayed);
      if (index === last) return;
    }
  }
}

async function bestAttempt(
  sources: readonly Source[],
  log: PooledLog,
  workspace: Workspace,
): Promise<Attempt | undefined> {
  const rank = (one: Source) => (log.continues(one) ? 1 + Number(one.kind === "directory") : 0);
  const bases = sources
    .filter(({ options }) => options.valuesUpTo === undefined)
    .sort(
      (a, b) =>
        rank(b) - rank(a) ||
        b.revision - a.revision ||
        (b.index ?? Number.MAX_VALUE) - (a.index ?? Number.MAX_VALUE),
    );
  let best: Attempt | undefined;
  for (const base of bases) {
    if (best && (!best.losses || !log.continues(base))) break;
    // addReplays has either replayed the log from this backup or found that it does not belong to it.
    const isPassed = (one: Source) => one.kind !== "backup" && one.revision >= base.revision;
    if (base.kind === "backup" && sources.some(isPassed)) continue;
    // Without a database or the log, nothing shows how old a backup's values are.
    if (sources.every(({ kind }) => kind === "backup") && !log.continues(base)) continue;
    const next = await attempt(base, sources, log, workspace);
    const isBetter = next && (!best || !next.losses || next.keyCount > best.keyCount);
    const loser = isBetter ? best : next;
    if (loser) await workspace.remove(loser.backend);
    if (isBetter) best = next;
  }
  return best;
}

/** Resolves to undefined if the log does not lead from the base to what a newer source holds. */
async function attempt(
  base: Source,
  sources: readonly Source[],
  log: PooledLog,
  workspace: Workspace,
): Promise<Attempt | undefined> {
  const draft = await combineSources(base, sources, log, workspace);
  const { backend, lostEntries } = draft;
  const replay = new DraftReplay(draft, base);
  await replay.run(log);
  const built = new Source({ name: base.name, kind: "log" }, backend);
  for (const source of sources) {
    const { conflict } = compareChanges(built, source, base.revision, draft.exactRevision);
    if (conflict && source.kind === "backup")
      throw otherHistory([base.name, source.name], `revision ${conflict} differs`);
    const isAhead =
      source.revision > built.revision + (lostEntries.length > 0 ? 0 : draft.maxRevisionLag);
    if (source.options.valuesUpTo !== undefined) {
      if (isAhead && lostEntries.length === 0) replay.loseEntriesAfter(log.lastIndex);
    } else if (conflict || isAhead) return void (await workspace.remove(backend));
  }
  if (lostEntries.length > 0 && hasAuthOff(built) && !mayLeaveAuthOff(base, sources)) {
    replay.loseAuthRow(["auth", latin1(AuthKey.enabled)]);
    replay.loseAuthRow(["authUsers", rootUser]);
    await replay.store.flush(replay.store.consistentIndex);
  }
  return { ...(await finishDraft(draft, replay.store, built)), backend };
}

/** Lost entries may have enabled authentication, so an old base alone does not show that it is off. */
function mayLeaveAuthOff(base: Source, [own]: readonly Source[]): boolean {
  return own?.kind === "directory" && (own === base || hasAuthOff(own));
}

function hasAuthOff(source: Source): boolean {
  const flag = latin1(AuthKey.enabled);
  return source.knows("auth", flag) && source.get("auth", flag)?.[0] !== 1;
}
