// Runs a member across repairs, each of which replaces its replica. The caller keeps the directories
// locked throughout. The member is always in one of these states:
//
//                     opened              a remedy, or damage to the log
//     start ──► opening ────► serving ─────────────────────────────────► retiring
//       │       │ ▲ ▲ ▲                                                  │  │  │
//       │       │ │ │ └─── rewriting ◄─── memory has the whole log ──────┘  │  │
//       │       │ │ └──────────────────── memory lacks a part of it ────────┘  │
//       │       │ │ replaced, or given up                                      │
//       │       ▼ │                                                            │
//       └────► replacing ◄─────────────── the database is damaged ─────────────┘
//
// - `opening` opens the files, which repairs the log, and starts a replica. A database that cannot be
//   opened leads to `replacing`, and so does one that an earlier process has marked.
// - `serving` has the only replica that clients can reach. It keeps a damaged database until a peer can
//   send a sound one or it has rebuilt its own (repair/database/online-repair.ts).
// - `retiring` closes a replica that has failed, and records its damage for the next process.
// - `rewriting` writes a new log from the closed replica's memory.
// - `replacing` acts as a witness while it replaces the database. It starts again without the witness
//   if the log turns out to be damaged too.
// - `closed` follows any state when the member closes. A serving member first checks its files once
//   more, and passes through `retiring` and `rewriting` if its log is gone.
//
// A state without a replica is repeated while the disk is full or file descriptors are lacking. Any
// other error stops the member.

import { join } from "node:path";
import { AssertionError, unreachable } from "../../base/assert.ts";
import { listenForAbort, stopListening } from "../../base/async/abort.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import { delay } from "../../io/time/delay.ts";
import { LogLostError } from "../raft/errors.ts";
import { DatabaseMovedError } from "../storage/errors.ts";
import { LsmDatabaseFiles } from "../storage/lsm/lsm-database-files.ts";
import { toRefusedError, WalCorruptError, WalRefusedError } from "../wal/errors.ts";
import { RepairStatus } from "./damage/repair-status.ts";
import type { ScrubResult } from "./damage/scrubber.ts";
import { lacksSpace } from "./disk/disk-health.ts";
import { logFolderOf } from "./disk/member-folders.ts";
import { lastSnapshotRecord } from "./log/log-reach.ts";
import { DataInconsistencyError } from "./maintenance/corruption-checks.ts";
import {
  type Opening,
  type Replacing,
  type Retiring,
  type Rewriting,
  type Serving,
  type State,
  soundLog,
} from "./member-states.ts";
import { decodeConfState } from "./membership/conf-state.ts";
import { type OpenedMember, openLocked } from "./open-member.ts";
import {
  type DatabaseDamage,
  databaseDamageOf,
  isLogDamage,
  type LogDamage,
  logDamageOf,
} from "./repair/damage-of.ts";
import { DatabaseRepair } from "./repair/database/database-repair.ts";
import { accusedBy, HashArbiter } from "./repair/database/hash-arbiter.ts";
import { OnlineRepair, type Remedy } from "./repair/database/online-repair.ts";
import { Replacement } from "./repair/database/replacement.ts";
import { FileWatch } from "./repair/file-watch.ts";
import { logInMemory, rewriteLog } from "./repair/log/rewrite-log.ts";
import { markFlushed } from "./repair/lost-files.ts";
import { RepairRecord } from "./repair/repair-record.ts";
import type { MemberDependencies, MemberOptions } from "./replica/member-options.ts";
import type { MemberReplica } from "./replica/member-replica.ts";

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

const fullDiskRetryMs = 1000;

/** The pause after failed downloads, in election timeouts. It doubles until a repair succeeds. */
const downloadPause = { min: 10, max: 600 };

export class RepairLoop {
  readonly #options: MemberOptions;
  #dependencies: MemberDependencies;
  readonly #handler: RepairingMemberHandler;
  readonly #status: RepairStatus;
  readonly #log: Logger;
  readonly #record: RepairRecord;
  readonly #memberFolder: string;
  readonly #replacement: Replacement;
  readonly #closed = new AbortController();
  #state: State;
  #downloads = { atMs: 0, pause: downloadPause.min };
  #running: Promise<void> | undefined;
  /** A loss of files that the member has not made up for. It keeps `close` from reporting success. */
  #unsaved: string | undefined;
  /** Resolves `start`. It is undefined once that has happened. */
  #onStarted: (() => void) | undefined;

  constructor(
    options: MemberOptions,
    dependencies: MemberDependencies,
    handler: RepairingMemberHandler,
  ) {
    const { rejoin = false, acceptsLogLoss = false, forceNewCluster, logDamage } = options;
    this.#state = { name: "opening", log: { rejoin, acceptsLogLoss, forceNewCluster, logDamage } };
    this.#options = { ...options, ...soundLog };
    this.#dependencies = dependencies;
    this.#handler = handler;
    this.#status = dependencies.repairStatus ?? new RepairStatus();
    this.#log = (dependencies.logger ?? silentLogger).named("repair/database");
    this.#record = new RepairRecord(options, dependencies);
    this.#memberFolder = join(options.dataDir ?? "", "member");
    this.#replacement = new Replacement(this.#memberFolder, dependencies.disk);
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
    await this.#running;
    const state = this.#state;
    this.#state = { name: "closed" };
    if ("opened" in state) {
      const { store } = state.opened.replica;
      await state.opened.close();
      // The flush at a stop may be the first one.
      if (store.consistentIndex > 0) await markFlushed(this.#dependencies.disk, this.#memberFolder);
    }
    await this.#record.update({});
    if (this.#unsaved === undefined) return;
    throw new StatusError(
      Status.DATA_LOSS,
      `Cannot save the member's data: ${this.#unsaved}. A cluster member repairs itself at its next start, unless --auto-repair is off. For a single member, run \`portal snapshot salvage\`.`,
    );
  }

  async #run(): Promise<void> {
    await this.#dependencies.beforeOpening?.();
    await this.#record.load();
    this.#state = await this.#resume(this.#state as Opening);
    // Even a closing member must mark its damage, and write the log that it has only in memory.
    const mustFinish = () => ["retiring", "rewriting"].includes(this.#state.name);
    while (!this.#closed.signal.aborted || mustFinish()) {
      const state = this.#state;
      this.#state = await this.#step(state).catch((error: unknown) => this.#retry(state, error));
    }
  }

  /** Does the work of a state, and resolves to the next one. */
  #step(state: State): Promise<State> {
    switch (state.name) {
      case "opening":
        return this.#open(state);
      case "serving":
        return this.#serve(state);
      case "retiring":
        return this.#retire(state);
      case "rewriting":
        return this.#rewrite(state);
      case "replacing":
        return this.#replace(state);
      case "closed":
        throw new AssertionError("a closed member must not run");
      default:
        return unreachable(state);
    }
  }

  /** A start fails without disk space or file descriptors, but a repair waits for them. */
  async #retry(state: State, error: unknown): Promise<State> {
    const isRefused = error instanceof WalRefusedError || toRefusedError("", error);
    if (!isRefused || this.#onStarted || "opened" in state || this.#closed.signal.aborted)
      throw error;
    const activity = "waiting for disk space or file descriptors";
    for (const damage of this.#status.damages) Object.assign(damage, { activity, isBlocked: true });
    this.#log.warn(`the repair is ${activity}`, { error });
    await delay(this.#dependencies.clock, fullDiskRetryMs, this.#closed.signal);
    return state;
  }

  /** Continues the repair that an earlier process has begun, if any. */
  async #resume(state: Opening): Promise<State> {
    if (await this.#replacement.finish()) {
      this.#log.warn("repaired the database; an earlier process had begun to replace it");
      this.#status.onRepairedAtOnce("database");
    }
    await this.#dependencies.disk.remove(this.#replacement.rebuiltFolder);
    const damage = await this.#replacement.readMark();
    if (!damage) return state;
    // The last survivor's data is the best there is, and a single member can live with damage.
    if (state.log.forceNewCluster) return this.#replacement.unmark().then(() => state);
    const error = new StatusError(
      Status.DATA_LOSS,
      `Cannot open the database: ${damage.finding}. Start the member with --auto-repair to fetch another member's, or run \`portal snapshot salvage\`.`,
    );
    if (this.#options.autoRepair === false) throw error;
    this.#suspend(error, damage);
    return { name: "replacing", log: state.log, damage, remedy: "download" };
  }

  async #open({ log }: Opening): Promise<State> {
    const mayRepair = () => this.#mayRepair() && !log.forceNewCluster;
    const checkData = async (replica: MemberReplica) =>
      this.#dependencies.checkData?.(replica).catch((error: unknown) => {
        // The member that differs needs this one as its donor.
        const isRight =
          error instanceof DataInconsistencyError && error.majority.includes(replica.memberId);
        if (!isRight || !mayRepair()) throw error;
      });
    const options = { ...this.#options, ...log };
    try {
      const opened = await openLocked(options, { ...this.#dependencies, checkData }, undefined);
      return { name: "serving", opened };
    } catch (error) {
      const damage = databaseDamageOf(error);
      if (!damage || !mayRepair() || !(await this.#hadPeers())) throw error;
      this.#suspend(error as Error, damage);
      await this.#remember(damage, damage.kind === "hash");
      return { name: "replacing", log, damage, remedy: "wait" };
    }
  }

  /** Publishes the replica, and resolves when it needs a repair or the member closes. */
  async #serve(state: Serving): Promise<State> {
    const { opened } = state;
    const { replica } = opened;
    const stopped = new AbortController();
    const parts = { ...this.#repairDependencies(), replica, signal: stopped.signal };
    const tasks: Promise<void>[] = [];
    const files = new FileWatch({ ...parts, memberFolder: this.#memberFolder });
    let remedy: Remedy | undefined;
    // A repair that has given up leaves its finding. The replica must find that damage for itself.
    if (this.#status.damages.some(({ kind }) => kind === "database")) this.#findAgain(replica);
    const next = new Promise<State>((resolve, reject) => {
      const onClosed = () => resolve(state);
      const closed = this.#closed.signal;
      // With the `signal` option, a global registry in Node 20 would retain the whole member.
      closed.addEventListener("abort", onClosed);
      stopped.signal.addEventListener("abort", () => closed.removeEventListener("abort", onClosed));
      replica.onRemoved = () => this.#handler.onRemoved();
      replica.onFatal = (error) => {
        stopped.abort();
        this.#record.noteMembers(replica);
        const isSingle =
          replica.members().length === 1 && this.#record.membership.list().length <= 1;
        const cause = logDamageOf(error) ?? (isSingle ? undefined : databaseDamageOf(error));
        if (!cause || !this.#mayRepair()) return reject(error);
        this.#suspend(error, cause);
        // Damage that could not be contained would fail the next replica too.
        remedy ??= replica.membership.isOnlyVoter(replica.memberId) ? "download" : "wait";
        resolve({ name: "retiring", opened, cause, remedy });
      };
      if (replica.failure) return replica.onFatal(replica.failure);
      const arbiter = new HashArbiter(this.#options, parts);
      replica.onClusterChange = () => {
        this.#record.noteMembers(replica);
        if (this.#mayRepair() && replica.members().length > 1) void arbiter.run();
      };
      replica.onClusterChange();
      const onRemedy = (found: Remedy) => {
        remedy = found;
      };
      const search = { ...parts, onRemedy, downloadAtMs: this.#downloads.atMs };
      tasks.push(new OnlineRepair(this.#options, search).run());
      void files.run();
      this.#handler.onOpened(opened);
      this.#onStarted?.();
    });
    const result = await next.finally(() => {
      stopped.abort();
      return Promise.all(tasks);
    });
    return result === state ? this.#checkBeforeClosing(state, files) : result;
  }

  /** Files that were deleted since the last check can be written again only while they are open. */
  async #checkBeforeClosing(state: Serving, files: FileWatch): Promise<State> {
    const { replica } = state.opened;
    // The check would keep a leader from handing over.
    if (replica.diskMonitor.state === "hung") return state;
    const error = await files.check().catch((error: Error) => error);
    // The periodic check may have been quicker.
    const cause = [replica.failure, error].map((one) => one && logDamageOf(one)).find(Boolean);
    if (error && lacksSpace(error))
      this.#unsaved = "files were deleted, and the disk is too full to restore them";
    if (!(cause instanceof WalCorruptError)) return state;
    this.#unsaved = cause.finding;
    if (this.#options.autoRepair === false) return state;
    return { name: "retiring", opened: state.opened, cause, remedy: "wait" };
  }

  #findAgain(replica: MemberReplica): void {
    const onScrubbed = ({ findings }: ScrubResult) => {
      if (findings.length > 0 || replica.isStopped || replica.repairParts.containment.damage)
        return;
      this.#status.onRepaired("database");
      this.#log.warn("the damaged files are readable again; no data was lost");
    };
    replica.scrub().then(onScrubbed, () => {});
  }

  /** Closes a replica whose files are damaged. */
  async #retire({ opened, cause, remedy }: Retiring): Promise<State> {
    const { replica } = opened;
    const { store } = replica;
    if (cause instanceof WalCorruptError) {
      // The log's directory may have vanished together with the database's.
      await replica.repairParts.scrubber.restoreFiles().catch((error: unknown) => {
        if (error instanceof DatabaseMovedError) throw error;
      });
      // A single member keeps no applied entry in memory. Closing waits for the flush.
      if (!store.openTxn) store.flush(replica.appliedIndex).catch(() => {});
    }
    // If the rest of this step fails, `close` must not find the replica.
    this.#state = { name: "closed" };
    // The damage may explain an alarm, unless this member has had the majority's hash under it.
    const isSuspect = replica.donor.verifiedRevision === undefined && accusedBy(replica).length > 0;
    await Promise.all([
      isLogDamage(cause) || this.#remember(cause, isSuspect),
      opened.close().catch((error: unknown) => {
        this.#log.warn("failed to close the damaged replica", { error });
      }),
    ]);
    if (!isLogDamage(cause)) return { name: "replacing", log: soundLog, damage: cause, remedy };
    // A member whose log a leader has contradicted has never had the missing entries in memory.
    if (cause instanceof LogLostError) return this.#reopen(cause, cause);
    const contents = logInMemory(replica);
    return contents ? { name: "rewriting", cause, contents } : this.#reopen(cause, cause);
  }

  async #rewrite({ cause, contents }: Rewriting): Promise<State> {
    const { disk, logger } = this.#dependencies;
    this.#unsaved = cause.finding;
    await rewriteLog(disk, logFolderOf(this.#options), contents);
    this.#unsaved = undefined;
    const advice = cause.isExternal
      ? "find out what deletes or changes its files"
      : "check the disk";
    const text = `rewrote the log from memory without losing data; ${advice}`;
    logger?.named("repair/log").warn(text, { finding: cause.finding });
    return this.#reopen(cause, undefined);
  }

  /** `logDamage` is the damage that remains for the next replica. */
  async #reopen(cause: LogDamage, logDamage: LogDamage | undefined): Promise<State> {
    // The limit detects a failing disk. A clean-up job would otherwise stop every member at once.
    if (!(cause instanceof WalCorruptError && cause.isExternal)) {
      this.#record.checkLimit(cause.finding);
      await this.#record.countRepair();
    }
    return { name: "opening", log: { ...soundLog, logDamage } };
  }

  async #replace(state: Replacing): Promise<State> {
    const { log, damage, remedy } = state;
    const { clock, disk } = this.#dependencies;
    this.#record.checkLimit(damage.finding);
    this.#onStarted?.();
    const repair = new DatabaseRepair(
      { ...this.#options, ...log },
      {
        ...this.#repairDependencies(),
        damage,
        progress: this.#status.onFound(damage.kind, damage.finding, clock.wallNow()),
        mayGiveUp: remedy !== "wait" && damage.kind === "database",
        isRebuilt: remedy === "install",
        onRemoved: () => this.#handler.onRemoved(),
      },
    );
    const { signal } = this.#closed;
    const abort = () => repair.abort(signal.reason);
    listenForAbort(signal, abort);
    try {
      // An earlier attempt may have run out of space after its commit point.
      const outcome = (await this.#replacement.finish()) ? "repaired" : await repair.run();
      if (outcome === "repaired") {
        this.#status.onRepaired(damage.kind);
        this.#downloads = { atMs: 0, pause: downloadPause.min };
      } else if (outcome === "downloadFailed") {
        const { pause } = this.#downloads;
        const atMs = clock.now() + pause * this.#options.electionTimeoutMs;
        this.#downloads = { atMs, pause: Math.min(2 * pause, downloadPause.max) };
      }
      await disk.remove(this.#replacement.rebuiltFolder);
      return { name: "opening", log };
    } catch (error) {
      if (!isLogDamage(error) || log.logDamage) throw error;
      return { ...state, log: { ...log, logDamage: error } };
    } finally {
      stopListening(signal, abort);
    }
  }

  #repairDependencies() {
    const { clock, logger, diskMonitor, databases } = this.#dependencies;
    return {
      ...this.#dependencies,
      databases: databases ?? new LsmDatabaseFiles({}, { clock, logger, diskMonitor }),
      record: this.#record,
      replacement: this.#replacement,
      repairLog: this.#log,
    };
  }

  /** Reports the damage, and takes the member out of service. */
  #suspend(error: Error, cause: DatabaseDamage | LogDamage): void {
    const kind = isLogDamage(cause) ? "log" : cause.kind;
    this.#status.onFound(kind, cause.finding, this.#dependencies.clock.wallNow()).activity =
      "starting the repair";
    if (kind !== "log") this.#log.warn(`repairing the database: ${cause.finding}`);
    this.#handler.onSuspended(error);
  }

  /** Makes the database's damage known to the next process. Never rejects. */
  async #remember(damage: DatabaseDamage, endsAlarm: boolean): Promise<void> {
    if (endsAlarm) await this.#record.update({ endsAlarm });
    // Each download tries again, and reports the failure.
    await this.#replacement.mark(damage).catch(() => {});
  }

  #mayRepair(): boolean {
    return this.#options.autoRepair !== false && !this.#closed.signal.aborted;
  }

  /** Resolves to true if a member whose database cannot be opened belongs to a cluster. */
  async #hadPeers(): Promise<boolean> {
    const { disk, peerClient, discover, listMembers } = this.#dependencies;
    const { initialCluster, clusterState } = this.#options;
    if (!peerClient) return false;
    if (this.#record.facts.membership) return this.#record.membership.list().length > 1;
    if (initialCluster.length > 1 || clusterState === "existing" || discover || listMembers)
      return true;
    const { confState } = await lastSnapshotRecord(disk, logFolderOf(this.#options));
    return decodeConfState(confState).voters.length > 1;
  }
}
