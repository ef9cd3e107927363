// A simulated machine and the member that runs on it. The disk and the clock outlive the member's
// process, which can be killed, paused, shut down gracefully and restarted, or can lose power.

import { AssertionError } from "../src/base/assert.ts";
import { createLogger, type Logger, silentLogger } from "../src/base/log/logger.ts";
import type { Random } from "../src/base/random.ts";
import { DiskMonitor } from "../src/io/disk/disk-monitor.ts";
import { monitoredDisk } from "../src/io/disk/monitored-disk.ts";
import { MemoryDisk } from "../src/io/testing/memory-disk.ts";
import { RepairStatus } from "../src/store/member/damage/repair-status.ts";
import type { NamedMember } from "../src/store/member/membership/bootstrap.ts";
import type {
  MemberDependencies,
  MemberOptions,
  OpenedMember,
} from "../src/store/member/open-member.ts";
import { openRepairingMember, type RepairingMember } from "../src/store/member/repairing-member.ts";
import type { MemberReplica } from "../src/store/member/replica/member-replica.ts";
import { LsmDatabaseFiles } from "../src/store/storage/lsm/lsm-database-files.ts";
import { tinyTuning } from "../src/store/storage/testing/tiny-tuning.ts";
import type { EventLog } from "./event-log.ts";
import type { EventQueue } from "./world/event-queue.ts";
import { MemberClock } from "./world/member-clock.ts";
import { type DiskSpeed, memberDisk } from "./world/member-disk.ts";
import type { PeerNetwork } from "./world/peer-network.ts";
import { ProcessLife } from "./world/process-life.ts";

export interface MachineDependencies {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly peers: PeerNetwork;
  readonly eventLog: EventLog;
  /** Makes the database cold, so that its readers prefetch, and gives reads a latency. */
  readonly isCold: boolean;
  /** Called when a member fails with an error that no injected fault should cause. */
  readonly onBug: (machine: Machine, error: Error) => void;
  /** Replaces a member's dependencies, to plant a bug. */
  readonly plant?: (dependencies: MemberDependencies, machine: Machine) => MemberDependencies;
  readonly onOpened?: (machine: Machine, replica: MemberReplica) => void;
  /** Receives each warning and error in a member's log. */
  readonly onWarning?: (machine: Machine, line: string) => void;
}

export type MachineOptions = Omit<
  MemberOptions,
  "dataDir" | "name" | "peerUrls" | "initialCluster" | "clusterState"
>;

type State = "down" | "starting" | "running" | "repairing" | "removed";

const dataDir = "/data";

/** LSM settings that are small enough to trigger every kind of compaction within a few seconds. */
const tuning = {
  ...tinyTuning,
  blockBytes: 512,
  maxSSTableRows: 200,
  smallBytes: 1000,
  indexCacheBytes: 128 * 1024,
};

export class Machine {
  readonly name: string;
  disk: MemoryDisk;
  readonly speed: DiskSpeed = { minMs: 0.1, maxMs: 2 };
  readonly time: { readonly offsetMs: number; wallOffsetMs: number };
  life = new ProcessLife();
  state: State = "down";
  /** The initial cluster configuration that the member uses if it has no data. */
  bootstrap: { readonly clusterState: "new" | "existing"; readonly members: NamedMember[] };
  /** Number of times that the member has been started. */
  starts = 0;
  /** Number of replicas that have opened. A repair opens a new one within the same process. */
  openings = 0;
  /** The member's id, or 0 until it has one. */
  memberId = 0n;
  /** Makes the member start with `--rejoin` until it has opened once. */
  rejoins = false;
  /** Keeps the machine from starting. */
  isAway = false;
  /** The status of the current process. */
  repairStatus = new RepairStatus();
  /** The statuses of all processes so far. */
  readonly repairStatuses: RepairStatus[] = [];
  /**
   * Whether the WAL has been corrupted while repair is off. A member that needs the corrupt record
   * must fail to start until it is replaced.
   */
  isCorrupt = false;
  /** Whether the member has started successfully at least once, and therefore has data. */
  hasData = false;
  /** The error that made the last process exit, if any. */
  failure: Error | undefined;
  readonly #options: MachineOptions;
  readonly #dependencies: MachineDependencies;
  #opened: OpenedMember | undefined;
  #member: RepairingMember | undefined;

  constructor(
    name: string,
    options: MachineOptions,
    dependencies: MachineDependencies,
    members: NamedMember[],
  ) {
    this.name = name;
    this.#options = options;
    this.#dependencies = dependencies;
    this.bootstrap = { clusterState: "new", members };
    const { random } = dependencies;
    this.disk = new MemoryDisk(random.uint32());
    this.time = { offsetMs: random.below(1_000_000), wallOffsetMs: random.between(-2000, 2000) };
    this.life.end();
  }

  get url(): string {
    return `http://${this.name}:2380`;
  }

  get replica(): MemberReplica | undefined {
    return this.state === "running" ? this.#opened?.replica : undefined;
  }

  get isPaused(): boolean {
    return this.life.isPaused;
  }

  start(): void {
    if (this.state !== "down" || this.isAway) return;
    const { eventLog, queue, random, peers } = this.#dependencies;
    this.life.closeFiles();
    const life = new ProcessLife();
    this.life = life;
    this.state = "starting";
    this.failure = undefined;
    this.starts++;
    this.repairStatus = new RepairStatus();
    this.repairStatuses.push(this.repairStatus);
    eventLog.note(this.name, () => (this.rejoins ? "starts with --rejoin" : "starts"));
    const { clusterState, members: initialCluster } = this.bootstrap;
    const options: MemberOptions = {
      ...this.#options,
      dataDir,
      name: this.name,
      peerUrls: [this.url],
      initialCluster,
      clusterState,
      rejoin: this.rejoins,
    };
    const { isCold } = this.#dependencies;
    const diskDependencies = {
      delaysReads: isCold,
      disk: this.disk,
      queue,
      life,
      speed: this.speed,
      random: random.fork(),
    };
    const clock = new MemberClock(queue, life, this.time);
    const slowMs = options.electionTimeoutMs;
    const diskMonitor = new DiskMonitor({ slowMs }, { clock, logger: silentLogger });
    const world = { clock, disk: monitoredDisk(memberDisk(diskDependencies), diskMonitor) };
    const dependencies: MemberDependencies = {
      ...world,
      diskMonitor,
      databases: new LsmDatabaseFiles({ ...tuning, isAlwaysCold: isCold }, world),
      lockFolder: async () => ({ release: async () => {} }),
      createTransport: ({ memberId }) => {
        this.memberId = memberId;
        return peers.transport(this, memberId);
      },
      repairStatus: this.repairStatus,
      logger: this.#createLogger(),
      peerClient: peers.client(this),
      lookUpHost: async (name) => name,
      random: random.fork(),
      trace: (line) => eventLog.note(this.name, () => line),
    };
    const planted = this.#dependencies.plant?.(dependencies, this) ?? dependencies;
    this.#open(life, options, planted);
  }

  /**
   * Kills the process as SIGKILL does. If `isPowerLost`, the disk may also lose unsynced writes.
   */
  crash(isPowerLost: boolean): void {
    if (isPowerLost) this.disk.crash();
    if (this.state === "removed") return;
    this.#dependencies.eventLog.note(this.name, () => (isPowerLost ? "loses power" : "is killed"));
    this.#end();
  }

  /** Shuts the member down gracefully, and resolves once it has stopped. */
  async close(): Promise<void> {
    const member = this.#member;
    if (member === undefined) return;
    this.#dependencies.eventLog.note(this.name, () => "is shutting down");
    const { life } = this;
    await member.close().catch((error: Error) => this.#onFailed(life, error));
    if (this.life === life) this.#end();
  }

  /**
   * Flips one bit in the WAL of a stopped member. Resolves to false if there is no WAL data to
   * corrupt.
   */
  async corruptWal(random: Random): Promise<boolean> {
    const folder = `${dataDir}/member/wal`;
    const names = (await this.disk.list(folder)).filter((name) => name.endsWith(".wal"));
    if (names.length === 0) return false;
    const path = `${folder}/${random.pick(names)}`;
    const bytes = Buffer.from(this.disk.bytesOf(path));
    const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
    if (used === 0) return false;
    const at = random.below(used);
    bytes[at] = (bytes[at] as number) ^ (1 << random.below(8));
    this.disk.replace(path, bytes);
    this.isCorrupt = this.#options.autoRepair === false;
    this.#dependencies.eventLog.note(this.name, () => `byte ${at} of ${path} is corrupted`);
    return true;
  }

  /** Stops the process and replaces the disk with an empty one. */
  wipe(): void {
    this.#end();
    this.state = "down";
    this.hasData = false;
    this.isCorrupt = false;
    this.rejoins = false;
    this.memberId = 0n;
    this.starts = 0;
    this.disk = new MemoryDisk(this.#dependencies.random.uint32());
  }

  /** Stops the process of a member that has been removed from the cluster. */
  retire(): void {
    this.#end();
    this.state = "removed";
  }

  #open(life: ProcessLife, options: MemberOptions, dependencies: MemberDependencies): void {
    const { eventLog } = this.#dependencies;
    openRepairingMember(options, dependencies, {
      onOpened: (opened) => this.#onOpened(life, opened),
      onSuspended: () => {
        if (!life.isOver) this.state = "repairing";
      },
      onFatal: (error) => this.#onFailed(life, error),
      onRemoved: () => {
        if (life.isOver) return;
        eventLog.note(this.name, () => "learns that it was removed");
        this.retire();
      },
    }).then(
      (member) => {
        if (!life.isOver) this.#member = member;
      },
      (error: Error) => this.#onFailed(life, error),
    );
  }

  #createLogger(): Logger {
    const { eventLog, onWarning } = this.#dependencies;
    const write = (line: string): void => {
      eventLog.note(this.name, () => line.slice(line.indexOf(" ")).trim());
      onWarning?.(this, line);
    };
    return createLogger({ level: "warn", format: "short", write, now: () => 0 });
  }

  #end(): void {
    this.#member = undefined;
    this.life.end();
    this.#opened = undefined;
    this.state = "down";
  }

  #onOpened(life: ProcessLife, opened: OpenedMember): void {
    if (this.life !== life || life.isOver) return;
    this.#opened = opened;
    this.state = "running";
    this.hasData = true;
    this.rejoins = false;
    this.openings++;
    // The member started, so it does not need any record that was corrupted.
    this.isCorrupt = false;
    const { replica } = opened;
    this.#dependencies.eventLog.note(
      this.name,
      () => `is running, with applied index ${replica.appliedIndex}`,
    );
    this.#dependencies.onOpened?.(this, replica);
    const attributes = { name: this.name, clientUrls: [`http://${this.name}:2379`] };
    replica.publish(attributes).catch(() => {});
  }

  #onFailed(life: ProcessLife, error: Error): void {
    if (this.life !== life || life.isOver) return;
    this.#dependencies.eventLog.note(this.name, () => `exits with an error: ${error.message}`);
    this.failure = error;
    this.#end();
    if (isBug(error)) this.#dependencies.onBug(this, error);
  }
}

/**
 * Returns true if no injected fault explains the error. Disk and peer failures have a `code` or a
 * `cause`, except for a full WAL at startup.
 */
function isBug(error: Error): boolean {
  const bugClasses = [AssertionError, TypeError, RangeError];
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause)
    if (bugClasses.some((bugClass) => cause instanceof bugClass)) return true;
  if ("code" in error || error.cause !== undefined) return false;
  return error.message !== "no space for the log";
}
