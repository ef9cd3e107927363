// Runs a member across repairs, each of which replaces its replica. One loop opens a replica, waits
// for it to fail, closes it and repairs the cause. The directories stay locked throughout.

import { basename, join } from "node:path";
import { closeAndThrow } from "../../../base/async/close-all.ts";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { delay } from "../../../io/time/delay.ts";
import { LogLostError } from "../../raft/errors.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { toRefusedError, WalCorruptError, WalRefusedError } from "../../wal/errors.ts";
import { DataInconsistencyError } from "../maintenance/corruption-checks.ts";
import { lockMemberFolders, requireNoRestore } from "../member-folders.ts";
import type { MemberDependencies, MemberOptions } from "../member-options.ts";
import { decodeConfState } from "../membership/conf-state.ts";
import { type OpenedMember, openLocked, openMember } from "../open-member.ts";
import type { MemberReplica } from "../replica.ts";
import { DatabaseRepair } from "./database/database-repair.ts";
import { accusedBy, HashArbiter } from "./database/hash-arbiter.ts";
import { lastSnapshotRecord } from "./database/log-reach.ts";
import { type DatabaseDamage, Replacement } from "./database/replacement.ts";
import { RepairRecord } from "./repair-record.ts";
import { RepairStatus } from "./repair-status.ts";

export interface RepairingMemberHandler {
  /** Receives each new replica. The caller publishes it, but neither closes it nor sets its hooks. */
  onOpened(opened: OpenedMember): void;
  /**
   * Called when a repair begins, also before the first replica. If a replica has failed, the call is
   * synchronous, and that replica must not be used again.
   */
  onSuspended(cause: Error): void;
  /** Called once if the member has stopped permanently. The caller must still close it. */
  onFatal(error: Error): void;
  /** Called, possibly more than once, when the cluster has removed this member. */
  onRemoved(): void;
}

export interface RepairingMember {
  /** Aborts any repair, closes the replica and releases the directories. */
  close(): Promise<void>;
}

/**
 * Resolves once the first replica is open or a repair has begun, so `onOpened` may be called before
 * or long after that. Rejects like `openMember` if the member can do neither.
 */
export async function openRepairingMember(
  options: MemberOptions,
  dependencies: MemberDependencies,
  handler: RepairingMemberHandler,
): Promise<RepairingMember> {
  const { dataDir, walDir } = options;
  if (dataDir === undefined) {
    const opened = await openMember(options, dependencies);
    opened.replica.onFatal = (error) => handler.onFatal(error);
    opened.replica.onRemoved = () => handler.onRemoved();
    try {
      handler.onOpened(opened);
    } catch (error) {
      return closeAndThrow(error, () => opened.close());
    }
    return opened;
  }
  await requireNoRestore(dependencies.disk, dataDir, walDir);
  const lock = await lockMemberFolders(dataDir, walDir, dependencies);
  const loop = new RepairLoop(options, dependencies, handler);
  let closing: Promise<void> | undefined;
  const close = () => (closing ??= loop.close().finally(() => lock.release()));
  await loop.start().catch((error: unknown) => closeAndThrow(error, close));
  return { close };
}

const fullDiskRetryMs = 1000;

class RepairLoop {
  #options: MemberOptions;
  #dependencies: MemberDependencies;
  readonly #handler: RepairingMemberHandler;
  readonly #status: RepairStatus;
  readonly #log: Logger;
  readonly #record: RepairRecord;
  readonly #replacement: Replacement;
  readonly #closed = new AbortController();
  #opened: OpenedMember | undefined;
  #damage: DatabaseDamage | undefined;
  /** False once the damaged database has failed to open, so that only a peer's can help. */
  #canServeDamaged = true;
  /** Ends the current phase, which is either a replica or a repair. */
  #phase: { abort(reason: unknown): void } | undefined;
  #running: Promise<void> | undefined;
  /** Resolves `start`. It is undefined once that has happened. */
  #onStarted: (() => void) | undefined;

  constructor(
    options: MemberOptions,
    dependencies: MemberDependencies,
    handler: RepairingMemberHandler,
  ) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#handler = handler;
    this.#status = dependencies.repairStatus ?? new RepairStatus();
    this.#log = (dependencies.logger ?? silentLogger).named("repair/database");
    this.#record = new RepairRecord(options, dependencies);
    this.#replacement = new Replacement(join(options.dataDir ?? "", "member"), dependencies.disk);
  }

  start(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onStarted = () => {
        this.#onStarted = undefined;
        // The caller's signal covers only the start.
        this.#dependencies = { ...this.#dependencies, signal: this.#closed.signal };
        resolve();
      };
      this.#running = this.#run().catch((error: Error) => {
        if (this.#onStarted) reject(error);
        else if (!this.#closed.signal.aborted) this.#handler.onFatal(error);
      });
    });
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#phase?.abort(this.#closed.signal.reason);
    await this.#running;
    await this.#opened?.close();
    await this.#record.update({});
  }

  async #run(): Promise<void> {
    await this.#dependencies.beforeOpening?.();
    await this.#record.load();
    await this.#resume();
    const { signal } = this.#closed;
    while (!signal.aborted) {
      try {
        await (this.#damage ? this.#repair(this.#damage) : this.#serve());
      } catch (error) {
        // A start fails without disk space or file descriptors, but a repair waits for them.
        const isRefused = error instanceof WalRefusedError || toRefusedError("", error);
        if (!isRefused || this.#onStarted || this.#opened) throw error;
        const activity = "waiting for disk space or file descriptors";
        for (const damage of this.#status.damages)
          Object.assign(damage, { activity, isBlocked: true });
        this.#log.warn(`the repair is ${activity}`, { error });
        await delay(this.#dependencies.clock, fullDiskRetryMs, signal);
      }
    }
  }

  /** Continues the repair that an earlier process has begun, if any. */
  async #resume(): Promise<void> {
    await this.#replacement.finish();
    const damage = await this.#replacement.readMark();
    if (!damage) return;
    // The last survivor's data is the best there is, and a single member can live with damage.
    if (this.#options.forceNewCluster) return this.#replacement.unmark();
    const error = new StatusError(
      Status.DATA_LOSS,
      `Cannot open the database: ${damage.finding}. Start the member with --auto-repair to fetch another member's, or run \`portal snapshot salvage\`.`,
    );
    if (this.#options.autoRepair === false) throw error;
    this.#suspend(error, damage);
  }

  /** Runs one replica until it needs a repair or the member closes. */
  async #serve(): Promise<void> {
    const checkData = async (replica: MemberReplica) =>
      this.#dependencies.checkData?.(replica).catch((error: unknown) => {
        // The member that differs needs this one as its donor.
        const isRight =
          error instanceof DataInconsistencyError && error.majority.includes(replica.memberId);
        if (!isRight || !this.#mayRepair()) throw error;
      });
    try {
      this.#opened = await openLocked(
        this.#options,
        { ...this.#dependencies, checkData },
        undefined,
      );
    } catch (error) {
      const damage = databaseDamageOf(error);
      if (!damage || !this.#mayRepair() || !(await this.#hadPeers())) throw error;
      this.#canServeDamaged = false;
      this.#suspend(error as Error, damage);
      return this.#remember(damage.kind === "hash");
    }
    const used = { rejoin: false, acceptsLogLoss: false, forceNewCluster: false };
    this.#options = { ...this.#options, ...used, logDamage: undefined };
    if (this.#closed.signal.aborted) return;
    const opened = this.#opened;
    // A repair that has given up leaves its finding. The replica must find that damage for itself.
    if (this.#status.damages.some(({ kind }) => kind === "database"))
      opened.replica.scrub().catch(() => {});
    if (!(await this.#watch(opened))) return;
    this.#opened = undefined;
    // The damage may explain an alarm, unless this member has had the majority's hash under it.
    const isSuspect = opened.replica.donor.verifiedRevision === undefined;
    await Promise.all([
      this.#remember(isSuspect && accusedBy(opened.replica).length > 0),
      opened
        .close()
        .catch((error: unknown) =>
          this.#log.warn("failed to close the damaged replica", { error }),
        ),
    ]);
    const { logDamage } = this.#options;
    if (!logDamage) return;
    // The only voter's flushed database holds all acknowledged writes. A learner can have applied
    // any committed entry, so those must be in it too.
    const { store, isLeader, membership, memberId, appliedIndex } = opened.replica;
    const isAhead =
      membership.list().length === 1 || opened.replica.raftStatus().commit <= appliedIndex;
    if (
      isLeader &&
      membership.isOnlyVoter(memberId) &&
      isAhead &&
      !store.isDirty &&
      !store.unapplied
    )
      this.#options = { ...this.#options, acceptsLogLoss: true };
    this.#record.checkLimit(logDamage.finding);
    await this.#record.countRepair();
  }

  /** Resolves to true when the replica needs a repair, and to false when the member closes. */
  #watch(opened: OpenedMember): Promise<boolean> {
    const { replica } = opened;
    const stopped = new AbortController();
    const needsRepair = new Promise<boolean>((resolve, reject) => {
      this.#phase = { abort: () => resolve(false) };
      replica.onRemoved = () => this.#handler.onRemoved();
      replica.onFatal = (error) => {
        this.#recordMembers(replica);
        const isSingle =
          replica.members().length === 1 && this.#record.membership.list().length <= 1;
        const damage = isSingle ? undefined : databaseDamageOf(error);
        const logDamage = isLogDamage(error) ? error : undefined;
        if (!(damage || logDamage) || !this.#mayRepair()) return reject(error);
        const hasAskedLearners = damage !== undefined || this.#options.hasAskedLearners === true;
        this.#options = { ...this.#options, logDamage, hasAskedLearners };
        this.#suspend(error, damage);
        resolve(true);
      };
      if (replica.failure) return replica.onFatal(replica.failure);
      const parts = { replica, record: this.#record, signal: stopped.signal };
      const arbiter = new HashArbiter(this.#options, { ...this.#dependencies, ...parts });
      replica.onClusterChange = () => {
        this.#recordMembers(replica);
        if (this.#mayRepair() && replica.members().length > 1) void arbiter.run();
      };
      replica.onClusterChange();
      this.#handler.onOpened(opened);
      this.#onStarted?.();
    });
    return needsRepair.finally(() => stopped.abort());
  }

  #suspend(cause: Error, damage: DatabaseDamage | undefined): void {
    this.#damage = damage;
    const { kind, finding } = damage ?? {
      kind: "log" as const,
      finding: (cause as LogLostError).finding,
    };
    this.#status.onFound(kind, finding, this.#dependencies.clock.wallNow()).activity =
      "starting the repair";
    if (damage) this.#log.warn(`repairing the database: ${finding}`);
    this.#handler.onSuspended(cause);
  }

  /** Makes the database's damage known to the next process. Never rejects. */
  async #remember(endsAlarm: boolean): Promise<void> {
    if (!this.#damage) return;
    if (endsAlarm) await this.#record.update({ endsAlarm });
    // Each download tries again, and reports the failure.
    await this.#replacement.mark(this.#damage).catch(() => {});
  }

  async #repair(damage: DatabaseDamage): Promise<void> {
    const { clock, logger, diskMonitor, databases } = this.#dependencies;
    const { membership, facts } = this.#record;
    const isOnlyVoter = membership.isOnlyVoter(BigInt(facts.ids?.[0] ?? 0));
    this.#record.checkLimit(damage.finding);
    this.#onStarted?.();
    const repair = new DatabaseRepair(this.#options, {
      ...this.#dependencies,
      databases: databases ?? new LsmDatabaseFiles({}, { clock, logger, diskMonitor }),
      record: this.#record,
      replacement: this.#replacement,
      damage,
      progress: this.#status.onFound(damage.kind, damage.finding, clock.wallNow()),
      repairLog: this.#log,
      mayGiveUp: isOnlyVoter && this.#canServeDamaged && damage.kind === "database",
      onRemoved: () => this.#handler.onRemoved(),
    });
    this.#phase = repair;
    try {
      // An earlier attempt may have run out of space after its commit point.
      const isRepaired = (await this.#replacement.finish()) || (await repair.run());
      this.#damage = undefined;
      if (!isRepaired) return;
    } catch (error) {
      if (!isLogDamage(error) || this.#options.logDamage) throw error;
      this.#options = { ...this.#options, logDamage: error };
      return;
    }
    this.#canServeDamaged = true;
    this.#options = { ...this.#options, hasAskedLearners: false };
    this.#status.onRepaired(damage.kind);
  }

  #mayRepair(): boolean {
    const { autoRepair = true, forceNewCluster } = this.#options;
    return autoRepair && !forceNewCluster && !this.#closed.signal.aborted;
  }

  #recordMembers({ membership, isReady, memberId, clusterId }: MemberReplica): void {
    // A member that replays its cluster's history passes through older memberships.
    const isKnown = (id: bigint) => membership.get(id) || membership.isRemoved(id);
    const isSame = this.#record.facts.ids?.[0] === `${memberId}`;
    if (isSame && !isReady && !this.#record.membership.list().every(({ ID }) => isKnown(ID)))
      return;
    const ids = [`${memberId}`, `${clusterId}`] as const;
    // A joining member's database can list only its predecessor, and must not be taken for that one's.
    if (membership.list().length === 1 && !membership.get(memberId))
      void this.#record.update({ ids });
    // A member that has never had a peer needs no record.
    if (membership.list().length > (this.#record.facts.membership ? 0 : 1))
      void this.#record.update({
        membership: String(membership.encode()),
        ids,
      });
  }

  /** Resolves to true if a member whose database cannot be opened belongs to a cluster. */
  async #hadPeers(): Promise<boolean> {
    const { disk, peerClient, discover, listMembers } = this.#dependencies;
    const { initialCluster, clusterState, walDir, dataDir = "" } = this.#options;
    if (!peerClient) return false;
    if (this.#record.facts.membership) return this.#record.membership.list().length > 1;
    if (initialCluster.length > 1 || clusterState === "existing" || discover || listMembers)
      return true;
    const { confState } = await lastSnapshotRecord(disk, walDir ?? join(dataDir, "member", "wal"));
    return decodeConfState(confState).voters.length > 1;
  }
}

function databaseDamageOf(error: unknown): DatabaseDamage | undefined {
  if (error instanceof DatabaseDamagedError)
    return { kind: "database", finding: error.finding, fileName: basename(error.file) };
  if (!(error instanceof DataInconsistencyError) || error.majority.length === 0) return undefined;
  const finding = `${error.message}: its hash differs from the majority's`;
  return { kind: "hash", finding, donors: error.majority.map(String) };
}

function isLogDamage(error: unknown): error is WalCorruptError | LogLostError {
  return error instanceof WalCorruptError || error instanceof LogLostError;
}
