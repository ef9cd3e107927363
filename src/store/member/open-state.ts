// Opens a member's database and WAL, or creates them for a new member. The WAL records an installed
// snapshot before the database is replaced, and this file recovers from a crash between those two
// steps.

import { join } from "node:path";
import { closeAndThrow } from "../../base/async/close-all.ts";
import { Status, StatusError } from "../../base/status.ts";
import { serverVersion } from "../../base/versions.ts";
import { withFile } from "../../io/disk/with-file.ts";
import { oldHeapBytes } from "../../io/runtime/process-stats.ts";
import type { Member } from "../../wire/generated/rpc.ts";
import { Store } from "../mvcc/store.ts";
import type { StoreOptions } from "../mvcc/store-options.ts";
import { noPeerClient, unreachable } from "../peer/no-peers.ts";
import type { Absences } from "../raft/doubt/absences.ts";
import type { LogDoubt } from "../raft/doubt/doubt.ts";
import type { Entry, HardState } from "../raft/types.ts";
import type { Backend } from "../storage/backend.ts";
import type { DatabaseFiles } from "../storage/database-files.ts";
import { DatabaseDamagedError } from "../storage/errors.ts";
import { LsmDatabaseFiles } from "../storage/lsm/lsm-database-files.ts";
import { tablesFolderOf } from "../storage/lsm/version-set.ts";
import { MemoryBackend } from "../storage/memory-backend.ts";
import { finishRebuild } from "../wal/create-log.ts";
import { logDiscard } from "../wal/log-discard.ts";
import { listSegments } from "../wal/recover.ts";
import { appliedOf, confStateOfStore, MetaKey } from "./apply/state-machine.ts";
import { lastSegmentIn } from "./disk/member-folders.ts";
import { type Log, MemoryLog } from "./log/log.ts";
import { canReplayTo } from "./log/log-reach.ts";
import { type BootstrapState, bootstrapMember } from "./membership/bootstrap.ts";
import { forceNewCluster } from "./membership/force-new-cluster.ts";
import { Membership } from "./membership/membership.ts";
import { correctManifest } from "./repair/database/correct-manifest.ts";
import { rebuildDerivedTables } from "./repair/database/rebuild-derived-tables.ts";
import type { GuardedLog } from "./repair/log/guarded-log.ts";
import {
  checkOwnLog,
  hasLostLog,
  isKnownMember,
  type MemberLog,
  type MemberLogSource,
  membershipOf,
  openMemberLog,
} from "./repair/log/member-log.ts";
import { createGuardedLog } from "./repair/log/open-log.ts";
import { findLostFiles, reportLostFiles, unmarkFlushed } from "./repair/lost-files.ts";
import type { MemberDependencies, MemberOptions } from "./replica/member-options.ts";
import { adoptEtcdData, type Takeover, TakeoverLog } from "./snapshot/adopt-etcd-data.ts";
import { databasePath, finishInstall, removeUnusedDatabases } from "./snapshot/database-swap.ts";
import {
  etcdDatabasePath,
  isPlaceholder,
  lonePlaceholderError,
} from "./snapshot/db-placeholder.ts";
import { removeLeftovers } from "./snapshot/snapshot-files.ts";

export interface OpenedState {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly databases: DatabaseFiles;
  readonly store: Store;
  readonly log: Log;
  readonly hardState: HardState;
  /** Set if the log may lack something that this member has acknowledged. */
  readonly doubt?: LogDoubt | undefined;
  readonly absences?: Absences;
  /** The last entry that the store has applied. */
  readonly applied: { readonly index: number; readonly term: number };
  /** The starts of the last entries up to `applied`, as far as the WAL has them. */
  readonly lastApplied?: Entry[];
  /** The log entries after `applied`. */
  readonly entries: readonly Entry[];
  /** The initial members if this start founds a new cluster. Otherwise empty. */
  readonly founders: BootstrapState["founders"];
  readonly mayHaveRun?: boolean | undefined;
  /** The members to connect to until the log provides the membership. */
  readonly knownMembers: readonly Member[];
  /**
   * Set if the data directory belonged to etcd, which can still use it until the takeover is
   * finished.
   */
  readonly takeover?: Takeover | undefined;
}

const noState: HardState = { term: 0, vote: 0n, commit: 0 };

export async function openState(
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<OpenedState> {
  const { dataDir } = options;
  if (dataDir === undefined) {
    const bootstrap = await runBootstrap(options, dependencies);
    return newState(
      options,
      bootstrap,
      new LsmDatabaseFiles(),
      new MemoryBackend(),
      new MemoryLog(),
    );
  }
  const memberFolder = join(dataDir, "member");
  const folder = options.walDir ?? join(memberFolder, "wal");
  const {
    disk,
    clock,
    logger,
    diskMonitor,
    databases = new LsmDatabaseFiles({}, { clock, logger, diskMonitor }),
  } = dependencies;
  await finishRebuild(disk, folder);
  const lastSegment = await lastSegmentIn(disk, folder);
  const files = { memberFolder, folder, hasLog: lastSegment !== undefined, databases };
  const adoption = { disk, databases, clock, logger };
  // Attempt the takeover before removing leftovers. If it fails, etcd may still need those files.
  const takeover = await adoptEtcdData(memberFolder, lastSegment, adoption);
  if (!takeover) {
    await removeLeftovers(disk, join(memberFolder, "snap"));
    return openFiles(files, options, dependencies);
  }
  try {
    // etcd could not start from a rebuilt log.
    if (files.hasLog && (options.rejoin || options.acceptsLogLoss)) {
      throw new StatusError(
        Status.FAILED_PRECONDITION,
        `Cannot take over ${dataDir}: --rejoin and --accept-log-loss could rewrite etcd's log. Start without them. If the log is damaged or outdated, start a cluster member with --rejoin in an empty directory, or save a single member's data with \`portal snapshot save FILE --data-dir DIR --skip-wal\`.`,
      );
    }
    const state = await openFiles(files, { ...options, autoRepair: false }, dependencies);
    return { ...state, takeover, log: new TakeoverLog(state.log, takeover) };
  } catch (error) {
    return closeAndThrow(error, () => takeover.undo());
  }
}

interface MemberFiles {
  readonly memberFolder: string;
  /** The WAL directory. */
  readonly folder: string;
  readonly hasLog: boolean;
  readonly databases: DatabaseFiles;
}

async function openFiles(
  { memberFolder, folder, hasLog, databases }: MemberFiles,
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<OpenedState> {
  if (!hasLog && !(await isKnownMember(folder, options, dependencies)))
    await checkNotHalfRestored(memberFolder, dependencies);
  const path = databasePath(memberFolder);
  const lost = await findLostFiles(dependencies.disk, memberFolder, folder);
  let backend = await databases.open(path).catch(async (error: unknown) => {
    if (options.autoRepair === false) throw error;
    await correctManifest(error, path, dependencies);
    return databases.open(path);
  });
  let wal: GuardedLog | undefined;
  try {
    await prepareDatabase(backend, { memberFolder, folder }, options, dependencies);
    const applied = appliedOf(backend);
    const source = { folder, backend, applied };
    const fresh = hasLog
      ? undefined
      : await bootstrapIfNew(memberFolder, source, options, dependencies);
    if (fresh) {
      await unmarkFlushed(dependencies.disk, memberFolder);
      const metadata = { nodeId: fresh.memberId, clusterId: fresh.clusterId };
      wal = await createGuardedLog(folder, metadata, options, dependencies);
      return newState(options, fresh, databases, backend, wal);
    }
    let opened = await openMemberLog(source, options, dependencies);
    wal = opened.log;
    const { snapshot } = opened.recovered;
    // A peer's database may be older than the record. A single member's must not be.
    const hasPeers = membershipOf(backend, options).list().length > 1;
    if (!canReplayTo(snapshot, applied, hasPeers ? opened.recovered.entries : [])) {
      // The member crashed after the WAL recorded the snapshot but before the database was
      // replaced.
      await wal.close();
      await backend.close();
      dependencies.logger?.named("node/open-state").info("Recovering from snapshot backend", {
        "snapshot-index": snapshot.index,
        "consistent-index": applied.index,
      });
      await finishInstall(databases, memberFolder, snapshot.index);
      backend = await databases.open(path);
      opened = await openMemberLog(
        { folder, backend, applied: appliedOf(backend) },
        options,
        dependencies,
      );
      wal = opened.log;
    }
    await checkOwnLog({ ...source, backend }, opened, options, dependencies);
    await reportLostFiles(memberFolder, lost, dependencies);
    await removeUnusedDatabases(databases, memberFolder);
    if (opened.recovered.lastIndex === 0 && !opened.doubt) {
      const { nodeId, hardState = noState } = opened.recovered;
      const bootstrap = checkSameMember(
        folder,
        opened,
        await runBootstrap(options, dependencies, nodeId),
      );
      const state = newState(options, bootstrap, databases, backend, wal);
      // A joining member may have voted before it received any entry, so its hard state must be
      // kept.
      return bootstrap.founders.length > 0
        ? state
        : { ...state, hardState: { ...hardState, commit: 0 } };
    }
    const state = restartedState(options, databases, backend, opened);
    return options.forceNewCluster ? await forcedState(state, wal, options, dependencies) : state;
  } catch (error) {
    return closeAndThrow(
      error,
      () => wal?.close(),
      () => backend.close(),
    );
  }
}

/**
 * Bootstraps a member that has no WAL. Resolves to undefined if it once had one, because it must
 * then rejoin in doubt.
 */
async function bootstrapIfNew(
  memberFolder: string,
  source: MemberLogSource,
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<BootstrapState | undefined> {
  const { folder, applied } = source;
  const hasPlaceholder = await isPlaceholder(dependencies.disk, etcdDatabasePath(memberFolder));
  if (await hasLostLog(source, hasPlaceholder || applied.index > 0, options, dependencies))
    return undefined;
  checkEmptyWithoutLog(folder, applied.index);
  if (hasPlaceholder) throw lonePlaceholderError(memberFolder, folder);
  const bootstrap = await runBootstrap(options, dependencies);
  const own = bootstrap.members.find(({ ID }) => ID === bootstrap.memberId);
  // A member publishes its client URLs when it runs.
  return own?.clientURLs.length ? undefined : bootstrap;
}

/** Rejects with a DatabaseDamagedError if the manifest is lost, and repairs what needs no peer. */
async function prepareDatabase(
  backend: Backend,
  { memberFolder, folder }: Pick<MemberFiles, "memberFolder" | "folder">,
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<void> {
  const { disk } = dependencies;
  const path = databasePath(memberFolder);
  if (appliedOf(backend).index === 0 && (await disk.list(tablesFolderOf(path))).length > 0) {
    // A crash during the first flush leaves the same files, but then the WAL has every entry.
    const [first] = await listSegments(disk, folder);
    if (first && first.firstIndex > 1 && !options.rejoin)
      throw new DatabaseDamagedError(path, 0, "the manifest is missing or empty");
  }
  if (options.autoRepair === false) return defragmentIfNeeded(backend, options, dependencies);
  // Until the replica exists, a failed read can leave nothing half updated.
  backend.toleratesDamage = () => true;
  await rebuildDerivedTables(backend, dependencies);
  await defragmentIfNeeded(backend, options, dependencies).catch((error: unknown) => {
    if (!(error instanceof DatabaseDamagedError)) throw error;
    dependencies.logger?.named("node/open-state").warn("failed to defragment", { error });
  });
}

async function defragmentIfNeeded(
  backend: Backend,
  { bootstrapDefragBytes = 0 }: MemberOptions,
  { logger }: MemberDependencies,
): Promise<void> {
  const { totalBytes, inUseBytes } = backend.size();
  if (bootstrapDefragBytes === 0) return;
  const fields = {
    "current-db-size-bytes": totalBytes,
    "current-db-size-in-use-bytes": inUseBytes,
    "bootstrap-defrag-threshold-bytes": bootstrapDefragBytes,
  };
  if (totalBytes - inUseBytes < bootstrapDefragBytes) {
    logger?.named("node/open-state").info("Skipping defragmentation", fields);
    return;
  }
  await backend.defragment();
  const after = { "defragmented-db-size-bytes": backend.size().totalBytes };
  logger?.named("node/open-state").info("finished defragmenting", { ...fields, ...after });
}

/**
 * Checks that `bootstrap` has the ids of the empty WAL that an earlier start created. The member
 * then bootstraps as if the WAL were new.
 */
function checkSameMember(
  folder: string,
  { recovered }: MemberLog,
  bootstrap: BootstrapState,
): BootstrapState {
  const { nodeId, clusterId } = recovered;
  if (nodeId === bootstrap.memberId && clusterId === bootstrap.clusterId) return bootstrap;
  throw new StatusError(
    Status.FAILED_PRECONDITION,
    `Cannot open ${folder}: it was created for member ${nodeId.toString(16)} of cluster ${clusterId.toString(16)}, but the flags describe member ${bootstrap.memberId.toString(16)} of cluster ${bootstrap.clusterId.toString(16)}. The log is empty: remove the data directory, or start with the previous flags.`,
  );
}

function restartedState(
  options: MemberOptions,
  databases: DatabaseFiles,
  backend: Backend,
  { log, recovered, doubt, absences, knownMembers }: MemberLog,
): OpenedState {
  const store = Store.open(storeOptionsOf(options), { backend });
  const applied = { ...appliedOf(backend) };
  if (applied.term === 0 && applied.index > 0) {
    // etcd 3.4 stores the applied term only in the WAL.
    applied.term = recovered.startTerm ?? 0;
    store.setMeta(MetaKey.term, Buffer.from(String(applied.term)));
  }
  const { snapshot } = recovered;
  if (snapshot.index === applied.index && snapshot.confState.length > 0) {
    // A database restored by etcdutl still has the old cluster's configuration, so use the one in
    // the WAL.
    store.setMeta(MetaKey.confState, snapshot.confState);
  }
  return {
    memberId: recovered.nodeId,
    clusterId: recovered.clusterId,
    databases,
    store,
    log,
    doubt,
    absences,
    hardState: withMinCommit(recovered.hardState ?? noState, applied.index),
    applied,
    lastApplied: recovered.lastApplied,
    entries: recovered.entries,
    founders: [],
    knownMembers,
  };
}

/** Commits the whole log, and removes all other members. */
async function forcedState(
  state: OpenedState,
  wal: GuardedLog,
  options: MemberOptions,
  { logger }: MemberDependencies,
): Promise<OpenedState> {
  const membership = new Membership(state.store.getMeta(MetaKey.members), options);
  const confState = confStateOfStore(state.store, membership);
  const requiresVoter = options.forcesOnlyVoter === true;
  const rules = { requiresVoter, promotesLearner: options.promotesLearner === true };
  const forced = forceNewCluster({ ...state, membership, confState, ...rules });
  logger?.named("node/open-state").warn("forcing a new cluster from this member's whole log", {
    "recorded-commit-index": state.hardState.commit,
    "last-index": (state.entries.at(-1) ?? state.applied).index,
  });
  for (const { index, term } of forced.discarded) {
    const range = { firstIndex: index, lastIndex: index, firstTerm: term, lastTerm: term };
    logDiscard(logger, "forced", range);
  }
  await wal.appendAtomically(forced.added, forced.hardState);
  return { ...state, hardState: forced.hardState, entries: forced.entries };
}

/**
 * Raises the hard state's commit index to `commit`. The persisted one can lag, but every applied
 * entry was committed.
 */
function withMinCommit(hardState: HardState, commit: number): HardState {
  return hardState.commit >= commit ? hardState : { ...hardState, commit };
}

function newState(
  options: MemberOptions,
  bootstrap: BootstrapState,
  databases: DatabaseFiles,
  backend: Backend,
  log: Log,
): OpenedState {
  return {
    memberId: bootstrap.memberId,
    clusterId: bootstrap.clusterId,
    databases,
    store: Store.open(storeOptionsOf(options), { backend }),
    log,
    hardState: noState,
    applied: { index: 0, term: 0 },
    entries: [],
    founders: bootstrap.founders,
    mayHaveRun: bootstrap.mayHaveRun && options.autoRepair !== false,
    knownMembers: bootstrap.members,
  };
}

function runBootstrap(
  options: MemberOptions,
  dependencies: MemberDependencies,
  joinedAs?: bigint,
): Promise<BootstrapState> {
  const { peerClient = noPeerClient, lookUpHost = unreachable } = dependencies;
  return bootstrapMember(
    { ...options, version: serverVersion, joinedAs },
    { ...dependencies, peerClient, lookUpHost },
  );
}

/**
 * Rejects a directory that has table files but neither a manifest nor a WAL. A new member creates
 * its WAL before any table file, so this must be an interrupted restore or copy.
 */
async function checkNotHalfRestored(
  memberFolder: string,
  { disk }: MemberDependencies,
): Promise<void> {
  const path = databasePath(memberFolder);
  if ((await disk.list(tablesFolderOf(path))).length === 0) return;
  // An interrupted copy may have created the manifest without writing its contents.
  const hasList =
    (await disk.exists(path)) && (await withFile(disk, path, "read", (file) => file.size())) > 0;
  if (hasList) return;
  throw new StatusError(
    Status.DATA_LOSS,
    `Cannot open ${memberFolder}: it has database files, but neither a manifest nor a log. A restore or a copy was probably interrupted. Remove this directory, then restore or copy again, or start empty.`,
  );
}

function checkEmptyWithoutLog(folder: string, appliedIndex: number): void {
  if (appliedIndex === 0) return;
  throw new StatusError(
    Status.DATA_LOSS,
    `Cannot open ${folder}: the log is missing, but the database holds data up to entry ${appliedIndex}. Recover the log, run \`portal snapshot salvage\`, or restore a backup into an empty data directory.`,
  );
}

function storeOptionsOf({
  compactionBatchLimit,
  stepKeys,
  heapBytes,
}: MemberOptions): StoreOptions {
  return { compactionBatchLimit, stepKeys, heapBytes: heapBytes ?? oldHeapBytes() };
}
