// The Agent of one machine. It registers under its name, runs the instances that it has orders for,
// and reports their state.
//
// All its work depends on one lease. The agent stops its workers when the lease may be about to
// expire, and registers again when the lease is lost. lease-watchdog.ts explains why an instance
// therefore never runs twice, and model/cut-off-policy.ts names the workers that keep running.

import { Backoff } from "../../base/async/backoff.ts";
import { AutoResetEvent } from "../../base/async/wakeup.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import type { Disk } from "../../io/disk/disk.ts";
import type { Machine } from "../../io/runtime/machine-stats.ts";
import type { Timer } from "../../io/time/clock.ts";
import type { PlannerLoop } from "../planner/planner-loop.ts";
import { keys, prefixes } from "../shared/model/keys.ts";
import type { AgentRecord } from "../shared/model/records.ts";
import { isAuthError } from "../shared/store/auth-errors.ts";
import { EventWriter } from "../shared/store/event-writer.ts";
import type { Entry, KeyChange, StoreDependencies, StoreLease } from "../shared/store/store.ts";
import type { Assignment, AssignmentDependencies } from "./assignment/assignment.ts";
import { Assignments } from "./assignment/assignments.ts";
import { KeyWatches } from "./assignment/key-watches.ts";
import { LogTails } from "./assignment/log-tails.ts";
import { StateReporter } from "./assignment/state-reporter.ts";
import type { OpenChannel } from "./assignment/worker-channel.ts";
import { describeChange } from "./describe-change.ts";
import type { AgentDirectory } from "./directory/agent-directory.ts";
import type { OrphanReaper } from "./directory/orphan-reaper.ts";
import { EventQueue } from "./event-queue.ts";
import type { CreateInstance, InstanceFacts } from "./instance/types.ts";
import { AccessView } from "./lease/access-view.ts";
import { type Guard, LeaseWatchdog } from "./lease/lease-watchdog.ts";
import type { LocalMemberFinder } from "./lease/local-member.ts";
import { agentRecord, type MachineOptions, startMachineReport } from "./lease/machine-report.ts";
import { NameTakenError, type Registration, register } from "./lease/registration.ts";
import { RejectionTracker } from "./lease/rejection-tracker.ts";
import type { Releases } from "./releases/releases.ts";
import type { RequestLogs } from "./request-log/request-logs.ts";
import type { Consoles } from "./requests/consoles.ts";
import type { EraseApp } from "./requests/erase-app.ts";
import { serveRequests } from "./requests/serve-requests.ts";
import { UsageHistory } from "./requests/usage-history.ts";
import type { Traffic } from "./traffic/traffic.ts";

export interface AgentOptions extends Omit<MachineOptions, "identity"> {
  readonly leaseTtlMs: number;
  /** Passed to workers as PORTAL_ENDPOINTS. */
  readonly endpoints: string;
  /**
   * OS user that all workers run as, regardless of their specification. The agent must run as root.
   */
  readonly workersAs?: string | undefined;
  /**
   * Identifies the store user that the agent connects as. Agents with the same user must pass the
   * same string. The default, "", means anonymous.
   */
  readonly user?: string | undefined;
  /** Name in the agent's client certificate, which the store may accept as a user. */
  readonly certificate?: string | undefined;
}

/** Everything outside the agent. The simulator passes a fake for each. */
export interface AgentDependencies extends StoreDependencies {
  readonly disk: Disk;
  readonly folder: AgentDirectory;
  readonly machine: Machine;
  readonly guard: Guard;
  readonly localMember?: LocalMemberFinder;
  readonly createInstance: CreateInstance;
  readonly openChannel: OpenChannel;
  readonly checkRuntimes?: AssignmentDependencies["checkRuntimes"];
  readonly appUsers?: AssignmentDependencies["appUsers"];
  /** Installs artifacts. It may be omitted if no order has one. */
  readonly releases?: Pick<Releases, "open" | "prune" | "close">;
  readonly traffic: Traffic;
  readonly requestLogs?: RequestLogs;
  readonly openEraser?: (tails: LogTails) => EraseApp;
  readonly openConsoles?: (tails: LogTails) => Consoles;
  /** Kills processes that an earlier agent left running in this data directory. */
  readonly orphans: Pick<OrphanReaper, "killLeaseBound" | "killAllExcept">;
  /** Campaigns to plan for the whole cluster. Undefined if planning is disabled on this agent. */
  readonly planner?: Pick<PlannerLoop, "start" | "stop"> | undefined;
}

type ShutdownMode = "stop-workers" | "leave-workers";

const registerBackoff = { initialMs: 500, maxMs: 5_000 } as const;
const mustStop = (assignment: Assignment): boolean => assignment.stopsWhenCutOff;

export class Agent {
  /**
   * Resolves after `end`. Rejects if the agent cannot continue, for example because another agent
   * has taken its name.
   */
  readonly ended: Promise<void>;
  /** Resolves after the first successful registration. */
  readonly registered: Promise<void>;
  readonly #options: AgentOptions;
  readonly #dependencies: AgentDependencies;
  readonly #log: Logger;
  readonly #assignments: Assignments;
  readonly #keyWatches: KeyWatches;
  readonly #tails: LogTails;
  readonly #consoles: Consoles | undefined;
  readonly #usage: UsageHistory;
  readonly #events: EventQueue;
  readonly #startedAt: number;
  readonly #abort = new AbortController();
  readonly #wakeup: AutoResetEvent;
  readonly #rejections: RejectionTracker;
  #reporter: StateReporter | undefined;
  #registration: Registration | undefined;
  #watchdog: LeaseWatchdog | undefined;
  #shutdownMode: ShutdownMode | undefined;
  #isDeregistered = false;
  readonly #firstRegistration = withResolvers();

  constructor(options: AgentOptions, dependencies: AgentDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#log = dependencies.log;
    this.#startedAt = Math.round(dependencies.clock.wallNow());
    this.#wakeup = new AutoResetEvent(dependencies.clock);
    this.#rejections = new RejectionTracker(options.name, dependencies);
    this.#keyWatches = new KeyWatches(dependencies);
    this.#tails = new LogTails(options.name, dependencies);
    this.#consoles = dependencies.openConsoles?.(this.#tails);
    this.#usage = new UsageHistory(dependencies.folder.path, dependencies);
    const events = new EventWriter(options.name, dependencies);
    this.#events = new EventQueue((batch) => events.write(batch), dependencies.clock);
    this.#assignments = new Assignments(
      { ...options, agent: options.name },
      {
        ...dependencies,
        keyWatches: this.#keyWatches,
        tails: this.#tails,
        isSafe: () => this.safeForMs > 0,
        onChange: (assignment, before) => this.#onChange(assignment, before),
        onWarning: (...warning) => this.#onWarning(...warning),
        onFinished: (assignment) => this.#onFinished(assignment),
      },
    );
    this.registered = this.#firstRegistration.promise;
    this.ended = this.#run();
  }

  get leavesWorkers(): boolean {
    return this.#shutdownMode === "leave-workers";
  }

  /**
   * Shuts the agent down. `stop-workers` stops all workers and then deregisters. `leave-workers`
   * lets them run until the lease expires, so that an agent restarted on the same directory can
   * adopt them.
   */
  async end(mode: ShutdownMode): Promise<void> {
    this.#shutdownMode ??= mode;
    this.#abort.abort();
    this.#wakeup.set();
    await this.ended;
  }

  /** Time for which the workers may keep running without another lease renewal. */
  get safeForMs(): number {
    const stopAtMs = this.#watchdog?.deadline.stopAtMs ?? 0;
    return Math.max(0, stopAtMs - this.#dependencies.clock.now());
  }

  get workerCount(): number {
    return this.#assignments.all.filter(({ isStopped: isQuiet }) => !isQuiet).length;
  }

  async #run(): Promise<void> {
    try {
      while (this.#shutdownMode === undefined) {
        const registration = await this.#register();
        if (registration === undefined) break;
        this.#registration = registration;
        this.#rejections.noteRegistered();
        this.#isDeregistered = false;
        // Instances that kept running while the agent was rejected may have been reassigned since.
        // Suspend them before the new lease counts as safe, or they could restart.
        if (this.#watchdog?.isExtended === false) await this.#killLeaseBoundWorkers();
        await this.#serve(registration);
      }
      await this.#shutDownUnregistered();
    } catch (error) {
      await this.#stopAll();
      throw error;
    } finally {
      this.#events.close();
      this.#consoles?.close();
      this.#dependencies.releases?.close();
      await Promise.all([
        this.#keyWatches.close(),
        this.#tails.close(),
        this.#dependencies.traffic
          .close(this.leavesWorkers)
          .finally(() => this.#dependencies.requestLogs?.close()),
        this.#usage.save(),
        this.#dependencies.planner?.stop(),
      ]);
    }
  }

  /** Retries until the agent is registered. Returns undefined if it is shut down first. */
  async #register(): Promise<Registration | undefined> {
    // Each rejected attempt extends the workers' deadline, so retry well within the TTL.
    const maxMs = Math.min(registerBackoff.maxMs, this.#options.leaseTtlMs / 8);
    const backoff = new Backoff({ ...registerBackoff, maxMs });
    let lastReason = "";
    while (this.#shutdownMode === undefined) {
      const sentAtMs = this.#dependencies.clock.now();
      try {
        return await register(this.#options, {
          ...this.#dependencies,
          signal: this.#abort.signal,
          record: () => this.#record(),
          killOrphans: async () => {
            await this.#killLeaseBoundWorkers();
            await this.#dependencies.orphans.killLeaseBound();
          },
        });
      } catch (error) {
        const isNew = this.#registration === undefined;
        // A rejection at startup means that the credentials are wrong, so retrying would not help.
        if (error instanceof NameTakenError || (isNew && isAuthError(error))) throw error;
        if (isAuthError(error)) {
          this.#rejections.report(error, "retrying");
          if (this.#rejections.keepsClaims) this.#watchdog?.extend(sentAtMs);
        }
        const reason = errorText(error);
        if (reason !== lastReason && !isAuthError(error))
          this.#log.warn(`cannot register, retrying: ${reason}`);
        lastReason = reason;
        await this.#wakeup.wait(backoff.nextDelayMs());
      }
    }
    return undefined;
  }

  /**
   * Follows the orders of one registration. Resolves when the lease is lost and the affected
   * workers have stopped, or when the agent shuts down.
   */
  async #serve(registration: Registration): Promise<void> {
    const { name } = this.#options;
    const { store, clock, log } = this.#dependencies;
    const { lease, isResumed } = registration;
    const prefix = `${prefixes.orders}${name}/`;
    const { user = "", certificate } = this.#options;
    const access = new AccessView(
      { ...registration, agent: name, user, certificate },
      this.#dependencies,
    );
    // A view that has not loaded yet is empty. Reconciling against it would drop every order.
    const watchdog = this.#watchLease(lease, access, () => {
      if (orders.revision > 0) this.#assignments.reconcile(orders.under(prefix));
    });
    this.#watchdog?.close();
    this.#watchdog = watchdog;
    await watchdog.start(AbortSignal.any([this.#abort.signal, lease.lost]));
    this.#dependencies.traffic.useLease(lease.id);
    this.#assignments.release();
    const reporter = new StateReporter({ agent: name, lease: lease.id }, { store, clock, log });
    this.#reporter = reporter;
    // Report surviving instances again, because their state keys were deleted with the previous
    // lease.
    for (const assignment of this.#assignments.all) reporter.enqueue(assignment);
    const onChange = (changes: readonly KeyChange[]) => this.#assignments.apply(changes);
    const orders = new LiveView({ prefixes: [prefix], onChange }, { store, clock, log });
    const requests = serveRequests(name, {
      ...this.#dependencies,
      erase: this.#dependencies.openEraser?.(this.#tails),
      usage: this.#usage,
      consoles: this.#consoles,
      assignments: this.#assignments,
    });
    void access.refresh();
    const machine = this.#reportMachine(registration, access);
    lease.lost.addEventListener("abort", () => this.#wakeup.set(), { once: true });
    log.info(isResumed ? `registered again as ${name}` : `registered as ${name}`);
    this.#firstRegistration.resolve();
    this.#dependencies.planner?.start();
    // `ready` also resolves if the view is closed before it has loaded.
    void orders.ready.then(async () => {
      if (orders.revision > 0) await this.#onOrdersLoaded(orders.under(prefix));
    });
    while (this.#shutdownMode === undefined && !lease.lost.aborted && !this.#isDeregistered) {
      await this.#wakeup.wait();
    }
    if (this.leavesWorkers) await this.#leaveWorkers(lease, watchdog);
    else if (this.#shutdownMode === "stop-workers") await this.#deregister(lease);
    else if (watchdog.isExtended) lease.release();
    else await this.#onLeaseLost(lease);
    if (this.#shutdownMode !== undefined) watchdog.close();
    machine.cancel();
    reporter.close();
    await Promise.all([orders.close(), requests.close(), access.close()]);
  }

  /**
   * Runs once all orders are loaded. Kills processes that have no order, and prunes old
   * directories.
   */
  async #onOrdersLoaded(orders: ReadonlyMap<string, Entry>): Promise<void> {
    const { orphans, folder, log } = this.#dependencies;
    if (this.#shutdownMode !== undefined) return;
    this.#assignments.reconcile(orders);
    this.#dependencies.traffic.noteOrdersLoaded();
    try {
      await orphans.killAllExcept((run) => {
        const order = orders.get(keys.order(this.#options.name, run.worker, run.slot));
        // An assignment that has lost its order stops its own process, and may drain it first.
        const owner = order ?? this.#assignments.find(run.worker, run.slot);
        return owner?.createRevision === run.fencingToken;
      });
      for (const removed of await folder.prune()) this.#tails.forget(removed);
      await this.#dependencies.releases?.prune();
    } catch (error) {
      log.warn("cannot clean up the data directory", { error });
    }
  }

  #watchLease(lease: StoreLease, access: AccessView, resume: () => void): LeaseWatchdog {
    const { clock, guard } = this.#dependencies;
    return new LeaseWatchdog(lease, {
      clock,
      guard,
      probeRejection: () => this.#rejections.probe(lease, access),
      member: { addresses: () => access.memberAddresses, isDown: () => access.isMemberDown() },
      onCutOff: (killAtMs) => {
        const why = this.#rejections.isRejected
          ? "the store rejects this agent"
          : "the cluster is unreachable";
        this.#log.warn(`${why}: stopping workers before they are reassigned`);
        this.#assignments.hold(killAtMs, mustStop);
      },
      onKill: () => this.#assignments.hold(clock.now(), mustStop),
      onRecovered: () => {
        if (this.#shutdownMode !== undefined) return;
        this.#log.info("the cluster is reachable again");
        this.#assignments.release();
        resume();
      },
      onGuardFailure: (error) => this.#log.warn("cannot update the guard's deadline", { error }),
    });
  }

  #reportMachine(registration: Registration, access: AccessView): Timer {
    return startMachineReport(registration, {
      ...this.#dependencies,
      record: () => this.#record(),
      beforeReport: (record) => {
        this.#usage.recordMachine({ ...record, cpus: record.cpus + this.#options.reserveCpu });
        void access.refresh();
        if (!this.#watchdog?.isExtended) this.#rejections.noteAccepted(registration.lease);
        void this.#assignments.sample().then((states) => this.#usage.recordInstances(states));
      },
      onDeregistered: () => {
        this.#isDeregistered = true;
        this.#wakeup.set();
      },
    });
  }

  async #leaveWorkers(lease: StoreLease, watchdog: LeaseWatchdog): Promise<void> {
    if (this.workerCount > 0) await watchdog.renewForSuccessor();
    for (const assignment of this.#assignments.all) assignment.detach();
    lease.release();
  }

  async #deregister(lease: StoreLease): Promise<void> {
    // Stop planning before deregistering, so that the next leader reassigns this agent's work.
    await Promise.all([this.#stopAll(), this.#dependencies.planner?.stop()]);
    const { store, folder, guard, log } = this.#dependencies;
    try {
      await store.commit([], [{ delete: keys.access(this.#options.name) }]);
      await lease.revoke();
      await folder.writeLease(undefined);
    } catch (error) {
      log.warn("cannot revoke the lease; it will expire after its TTL", { error });
    }
    await guard.release();
  }

  /**
   * Shuts down while unregistered. There is no lease to revoke, but workers may still be running.
   */
  async #shutDownUnregistered(): Promise<void> {
    if (this.#shutdownMode === "stop-workers") await this.#stopAll();
    for (const assignment of this.#assignments.all) assignment.detach();
    this.#watchdog?.close();
  }

  async #stopAll(): Promise<void> {
    await this.#assignments.stopInOrder();
    for (const assignment of this.#assignments.all) assignment.detach();
  }

  /**
   * Kills the workers that depend on the lease, because other agents may now be given their slots.
   */
  async #onLeaseLost(lease: StoreLease): Promise<void> {
    this.#log.warn(
      "the lease is lost: stopping the workers that depend on it, then registering again",
    );
    await this.#killLeaseBoundWorkers();
    // If the agent's record was deleted by hand, the lease may still be alive. Stop renewing it.
    lease.release();
  }

  /**
   * Kills the workers that depend on the lease, and waits until they are dead. Each restarts after
   * the next registration if its order still exists.
   */
  async #killLeaseBoundWorkers(): Promise<void> {
    this.#assignments.hold(this.#dependencies.clock.now(), mustStop);
    await this.#assignments.untilStopped(mustStop);
  }

  #record(): AgentRecord {
    const { folder, machine, clock } = this.#dependencies;
    const { identity } = folder;
    return agentRecord(
      { ...this.#options, identity },
      { machine, clock, startedAt: this.#startedAt },
    );
  }

  #onChange(assignment: Assignment, before: InstanceFacts | undefined): void {
    this.#reporter?.enqueue(assignment);
    const { state, id } = assignment;
    const change = describeChange(id, before, state);
    if (change === undefined) return;
    const { worker, slot, generation } = state;
    const { kind, level, text: message } = change;
    this.#log[level](message, { kind, worker, slot, generation });
    if (kind === "stopping") return;
    this.#events.add({ kind, message, worker, slot, agent: this.#options.name });
  }

  #onWarning({ id, order: { worker, slot } }: Assignment, text: string, kind?: string): void {
    const message = `${id}: ${text}`;
    this.#log.warn(message);
    if (kind) this.#events.add({ kind, message, worker, slot, agent: this.#options.name });
  }

  #onFinished(assignment: Assignment): void {
    this.#reporter?.forget(assignment);
    if (assignment.order.stop) this.#log.info(`stopped ${assignment.id}`);
  }
}
