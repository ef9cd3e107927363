// Opens or creates a member's data directory and wires up the components of a running member. The
// layout under <dataDir>/member is:
//
// - `wal/` holds the WAL, in etcd's format.
// - `db` and `tables/` hold the database's manifest and SSTables.
// - `scrub` holds the progress of the scrubber.
// - `snap/` holds snapshots in transit and the placeholder for etcd's database.

import { join } from "node:path";
import { closeAll, closeAndThrow } from "../../base/async/close-all.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { DiskMonitor } from "../../io/disk/disk-monitor.ts";
import type { DirectoryLock } from "../../io/lock/directory-lock.ts";
import { AuthStore } from "../auth/auth-store.ts";
import { Lessor } from "../lease/lessor.ts";
import { WatchHub } from "../mvcc/watch/watch-hub.ts";
import { NoTransport, noPeerClient } from "../peer/no-peers.ts";
import type { Transport } from "../peer/types.ts";
import { LogStorage } from "../raft/log-storage.ts";
import type { LogPosition } from "../raft/raft-log.ts";
import { RawNode } from "../raft/raw-node.ts";
import { confStateOfStore, MetaKey, StateMachine } from "./apply/state-machine.ts";
import { peerCallsOver } from "./cluster/peer-calls.ts";
import {
  DamageContainment,
  type DamageContainmentDependencies,
} from "./damage/damage-containment.ts";
import { RepairStatus } from "./damage/repair-status.ts";
import { Scrubber } from "./damage/scrubber.ts";
import { DiskHeadroom } from "./disk/disk-headroom.ts";
import { DiskProbe } from "./disk/disk-probe.ts";
import { lockMemberFolders } from "./disk/member-folders.ts";
import {
  readWitnessRecord,
  type WitnessRecord,
  writeWitnessRecord,
} from "./leases/witness-record.ts";
import { CatchUps } from "./log/catch-ups.ts";
import { WatchDelivery } from "./loop/watch-delivery.ts";
import { writeAtStop } from "./maintenance/write-at-stop.ts";
import { Membership } from "./membership/membership.ts";
import { MemberMetrics } from "./metrics/member-metrics.ts";
import { type OpenedState, openState } from "./open-state.ts";
import { connectMissingVoters } from "./repair/log/missing-voters.ts";
import { coreConfig } from "./replica/core-config.ts";
import type { MemberDependencies, MemberOptions } from "./replica/member-options.ts";
import { MemberReplica } from "./replica/member-replica.ts";
import { DatabaseDownload } from "./snapshot/database-download.ts";
import { ensurePlaceholder } from "./snapshot/db-placeholder.ts";
import { MemberSnapshots } from "./snapshot/member-snapshots.ts";
import type { SnapshotFiles } from "./snapshot/snapshot-files.ts";
import { noSnapshotFiles } from "./snapshot/snapshot-files.ts";
import { DonorSearch } from "./state-transfer/donor-search.ts";
import { SnapshotExchange } from "./state-transfer/snapshot-exchange.ts";
import { SnapshotPuller } from "./state-transfer/snapshot-puller.ts";

export type {
  MemberDependencies,
  MemberOptions,
  TransportIdentity,
} from "./replica/member-options.ts";

/** A running member, together with the store and the lock that `close` releases. */
export interface OpenedMember {
  readonly replica: MemberReplica;
  /**
   * Completes the takeover of an etcd data directory. Call it once the member serves. If the member
   * closes before that, etcd can still use the directory.
   */
  finishTakeover(): Promise<void>;
  close(): Promise<void>;
}

/**
 * Opens and starts a member. It accepts requests once this resolves, and reports ready after
 * `publish`.
 */
export async function openMember(
  options: MemberOptions,
  dependencies: MemberDependencies,
): Promise<OpenedMember> {
  const { dataDir } = options;
  if (dataDir === undefined) return openLocked(options, dependencies, undefined);
  const lock = await lockMemberFolders(dataDir, options.walDir, dependencies);
  try {
    await dependencies.beforeOpening?.();
    return await openLocked(options, dependencies, lock);
  } catch (error) {
    return closeAndThrow(error, () => lock.release());
  }
}

/** Opens a member whose directories are locked. Closing it releases `lock`. */
export async function openLocked(
  options: MemberOptions,
  dependencies: MemberDependencies,
  lock: DirectoryLock | undefined,
): Promise<OpenedMember> {
  const state = await openState(options, dependencies);
  const { memberId, clusterId } = state;
  let transport: Transport | undefined;
  let replica: MemberReplica | undefined;
  const closeState = (onStopped?: () => Promise<void>) =>
    closeAll(
      () => (replica ?? transport)?.close().then(onStopped),
      () => state.log.close(),
      () => state.store.close(),
      () => state.takeover?.undo(),
    );
  try {
    if (!state.takeover) await createPlaceholder(options, dependencies);
    transport = dependencies.createTransport?.({ memberId, clusterId }) ?? new NoTransport();
    const witnessRecord = await readWitnessRecord(dependencies.disk, options.dataDir);
    replica = buildReplica(options, dependencies, { ...state, witnessRecord }, transport);
    if (state.doubt)
      connectMissingVoters(state.doubt, transport, replica.members(), options, dependencies);
    if (state.applied.index > 0) await dependencies.checkData?.(replica);
    await replica.start(
      state.knownMembers
        .filter((member) => member.ID !== memberId)
        .map((member) => ({ id: member.ID, urls: member.peerURLs })),
    );
  } catch (error) {
    return closeAndThrow(error, closeState);
  }
  const stop = () =>
    closeState(async () => {
      await writeWitnessRecord(dependencies.disk, options.dataDir, replica.retireWitness());
      await writeAtStop(replica, state.takeover, options, dependencies);
    });
  let closing: Promise<void> | undefined;
  return {
    replica,
    finishTakeover: async () => state.takeover?.finish(),
    close: () => (closing ??= closeAll(stop, () => lock?.release())),
  };
}

/**
 * Writes the placeholder at member/snap/db. Never rejects, because a member must be able to start
 * on a full disk. The next start tries again.
 */
async function createPlaceholder(
  { dataDir }: MemberOptions,
  { disk, logger }: MemberDependencies,
): Promise<void> {
  if (dataDir === undefined) return;
  await ensurePlaceholder(disk, join(dataDir, "member")).catch((error: unknown) => {
    const text =
      "cannot create member/snap/db; scripts that test for it will treat this member as empty, and etcd is not kept out of the directory";
    logger?.named("node/open-member").warn(text, { error });
  });
}

function buildReplica(
  options: MemberOptions,
  dependencies: MemberDependencies,
  state: OpenedState & { readonly witnessRecord: WitnessRecord | undefined },
  transport: Transport,
): MemberReplica {
  const { clock, disk } = dependencies;
  const { memberId, clusterId, store, log, hardState, applied } = state;
  const ids = { memberId, clusterId };
  const metrics = new MemberMetrics();
  const auth = AuthStore.open({ rows: store, tables: store.backend });
  const membership = new Membership(store.getMeta(MetaKey.members), options);
  const { lessor, watchHub } = openLeasesAndWatches(options, dependencies, state, membership);
  const storage = new LogStorage({
    hardState,
    snapshot: { ...applied, confState: confStateOfStore(store, membership) },
    entries: state.entries,
  });
  const raw = new RawNode(coreConfig(options, dependencies, state, storage));
  if (state.founders.length > 0) raw.bootstrap(state.founders);
  let replica: MemberReplica;
  const stateMachine = new StateMachine(ids, {
    store,
    lessor,
    auth,
    membership,
    metrics,
    now: () => clock.now(),
    changeVoters: (change) => raw.applyConfChange(change),
    onMembership: (effect) => replica.onMembership(effect),
  });
  const files = snapshotFiles(options, dependencies, state, metrics, () => replica.appliedIndex);
  const fail = (error: Error) => replica.fail(error);
  const snapshots = new SnapshotExchange({
    disk,
    folder: options.dataDir && join(options.dataDir, "member", "snap"),
    files,
    log,
    transport,
    metrics,
    damage: () => checks.containment.damage,
    termBoundaries: () => storage.termBoundaries(),
    onDiverged: fail,
    trace: dependencies.trace,
  });
  const catchUps = openCatchUps(options, dependencies, state, raw, storage);
  const checks = damageChecks(options, dependencies, state, {
    raw,
    storage,
    catchUps,
    membership,
    stateMachine,
    fail,
  });
  replica = new MemberReplica(
    { ...options, ...ids },
    {
      clock,
      raw,
      storage,
      hardState,
      lastApplied: state.lastApplied,
      transport,
      calls: peerCallsOver(dependencies.peerClient ?? noPeerClient),
      snapshots,
      snapshotFiles: files,
      puller: openPuller(options, dependencies, state, raw, () => replica),
      log,
      catchUps,
      store,
      lessor,
      watchHub,
      delivery: new WatchDelivery({ watchHub, clock, raw, ...checks }),
      auth,
      membership,
      knownMembers: state.knownMembers,
      witnessRecord: state.witnessRecord,
      stateMachine,
      metrics,
      ...diskChecks(options, dependencies),
      headroom: new DiskHeadroom(options, { clock, disk, store, reserve: dependencies.reserve }),
      ...checks,
    },
  );
  // The core gets only metadata. The file is written when the snapshot is sent, and may then be at
  // a later index.
  storage.snapshotSource = () => {
    const { appliedTerm: term, confState } = stateMachine;
    const metadata = { index: replica.appliedIndex, term, confState };
    return metadata.index > 0 ? { metadata, data: new Uint8Array(0) } : undefined;
  };
  store.onAdopted = (backend) => {
    lessor.adopt(backend);
    auth.adopt(backend);
    watchHub.adopt();
    checks.containment.onAdopted();
    replica.onStoreAdopted();
  };
  return replica;
}

function diskChecks(
  { dataDir, walDir }: MemberOptions,
  {
    clock,
    disk,
    diskMonitor = new DiskMonitor({ slowMs: 0 }, { clock, logger: silentLogger }),
  }: MemberDependencies,
) {
  const folders = dataDir === undefined ? [] : [join(dataDir, "member", "snap"), walDir ?? []];
  return { diskMonitor, diskProbe: new DiskProbe(folders.flat(), { clock, disk, diskMonitor }) };
}

function damageChecks(
  options: MemberOptions,
  { clock, disk, logger = silentLogger, repairStatus = new RepairStatus() }: MemberDependencies,
  { store, log }: OpenedState,
  member: Omit<
    DamageContainmentDependencies,
    keyof MemberDependencies | keyof OpenedState | "scrubber"
  >,
) {
  const shared = { clock, disk, logger, repairStatus, store, log };
  const scrubber = new Scrubber(options, { ...shared, onFailed: member.fail });
  const containment = new DamageContainment(options, { ...shared, ...member, scrubber });
  return { logger, scrubber, containment };
}

function openCatchUps(
  { walDir, dataDir = "", snapshotCatchupEntries, keptBytes }: MemberOptions,
  { clock, logger = silentLogger }: MemberDependencies,
  { log, store, databases }: OpenedState,
  raw: RawNode,
  storage: LogStorage,
): CatchUps {
  const catchUps = new CatchUps({
    clock,
    logger,
    raw,
    storage,
    log,
    retention: { snapshotCatchupEntries, keptBytes },
    databaseBytes: () => store.size().inUseBytes,
    freeBytes: () => databases.freeBytes(walDir ?? join(dataDir, "member", "wal")),
  });
  storage.backlog = catchUps;
  return catchUps;
}

function openPuller(
  options: MemberOptions,
  dependencies: MemberDependencies,
  { memberId, clusterId, databases, knownMembers }: OpenedState,
  raw: RawNode,
  replica: () => MemberReplica,
): SnapshotPuller | undefined {
  if (options.dataDir === undefined) return undefined;
  const { clock, disk, logger = silentLogger } = dependencies;
  const download = new DatabaseDownload(join(options.dataDir, "member"), { disk, databases });
  const readIndex = () => replica().readIndexAsync();
  const searchDonors = (committed: LogPosition) => {
    const request = { memberId, clusterId, committed, isInvited: true };
    const search = new DonorSearch(options, dependencies, request, replica().membership);
    for (const one of knownMembers) if (!replica().membership.get(one.ID)) search.add(one);
    return search;
  };
  return new SnapshotPuller({ clock, logger, raw, download, readIndex, searchDonors });
}

/** Creates the object that writes and installs this member's snapshot files. */
function snapshotFiles(
  { dataDir }: MemberOptions,
  { clock, disk }: MemberDependencies,
  { store, databases }: OpenedState,
  metrics: MemberMetrics,
  appliedIndex: () => number,
): SnapshotFiles {
  if (dataDir === undefined) return noSnapshotFiles;
  const memberFolder = join(dataDir, "member");
  const tempFolder = join(memberFolder, "snap");
  return new MemberSnapshots({
    clock,
    disk,
    databases,
    memberFolder,
    tempFolder,
    store,
    appliedIndex,
    writeSeconds: metrics.databaseFileSeconds,
  });
}

function openLeasesAndWatches(
  options: MemberOptions,
  dependencies: MemberDependencies,
  state: OpenedState,
  membership: Membership,
) {
  const { store, memberId } = state;
  const isStandalone = () => dependencies.bootId !== undefined && membership.isOnlyVoter(memberId);
  const lessor = openLessor(options, dependencies, state, isStandalone);
  const watchHub = new WatchHub(store);
  store.prefetcher.watchesPrevious = () => watchHub.watchesPrevious;
  store.onEvents = (batch) => watchHub.publish(batch);
  store.onManyEvents = (batch, stepKeys) => watchHub.prepare(batch, stepKeys);
  store.onLargeRevision = () => watchHub.publishFromHistory();
  return { lessor, watchHub };
}

/** Loads the store's leases, and keeps their keys up to date as entries are applied. */
export function openLessor(
  options: Pick<MemberOptions, "electionTimeoutMs" | "leaseCheckpointIntervalMs">,
  { clock, uptimeMs, bootId }: Pick<MemberDependencies, "clock" | "uptimeMs" | "bootId">,
  { store, memberId }: Pick<OpenedState, "store" | "memberId">,
  isStandalone = () => false,
): Lessor {
  const bootMs = clock.now() - (uptimeMs?.() ?? clock.now());
  const readClocks = () => {
    const nowMs = clock.now();
    const stamp = { memberId, wallMs: clock.wallNow(), uptimeMs: nowMs - bootMs };
    return { ...stamp, nowMs, bootId: isStandalone() ? bootId : undefined };
  };
  const lessor = new Lessor(
    {
      minTtlSeconds: Math.ceil((3 * options.electionTimeoutMs) / 2 / 1000),
      checkpointIntervalMs: options.leaseCheckpointIntervalMs,
      graceMs: options.electionTimeoutMs,
    },
    { rows: store, backend: store.backend, readClocks, isStandalone },
  );
  store.onLeaseChange = (key, from, to) => {
    if (from !== 0n) lessor.detach(from, key);
    if (to !== 0n) lessor.attach(to, key);
  };
  return lessor;
}
