// One machine's agent: registers under its name, runs what it is ordered to, and tells how that fares. All its work
// hangs on one lease. When that is in doubt the work ends; when it is lost, the agent registers again.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import { Backoff } from "../../base/async/backoff.ts";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { PortalError } from "../../client/index.ts";
import { LiveView } from "../../client/live-view.ts";
import type { Disk } from "../../io/disk/disk.ts";
import type { Machine } from "../../io/runtime/machine-stats.ts";
import type { Clock } from "../../io/time/clock.ts";
import { EventQueue } from "../events/event-queue.ts";
import { EventWriter } from "../events/event-writer.ts";
import type { CreateInstance, InstanceFacts } from "../instance/types.ts";
import { keys, prefixes } from "../model/keys.ts";
import type { AgentRecord } from "../model/records.ts";
import type { PlannerDuty } from "../planner/planner-duty.ts";
import { adviceFor, isRefusal, Reminder } from "../store/refusal.ts";
import type { Entry, KeyChange, Store, StoreLease } from "../store/store.ts";
import { AccessView } from "./access.ts";
import type { AgentFolder } from "./agent-folder.ts";
import { answerRequests } from "./answers.ts";
import type { Assignment } from "./assignment.ts";
import { Assignments } from "./assignments.ts";
import { CutOffWatch, type Guard } from "./cut-off.ts";
import { describeChange } from "./describe-change.ts";
import { KeyWatches } from "./key-watches.ts";
import type { Leftovers } from "./leftovers.ts";
import { LogTails } from "./log-tails.ts";
import { agentRecord, type MachineOptions, MachineReport } from "./machine-report.ts";
import { NameTakenError, type Registration, register } from "./registration.ts";
import { StateReporter } from "./state-reporter.ts";
import { UsageHistory } from "./usage-history.ts";
import type { OpenChannel } from "./worker-channel.ts";

export interface AgentOptions extends Omit<MachineOptions, "identity"> {
  readonly leaseTtlMs: number;
  /** What workers get as PORTAL_ENDPOINTS. */
  readonly endpoints: string;
  /** Who all workers run as, whatever they ask for: for an agent that runs as root. */
  readonly workersAs?: string | undefined;
  /** As whom it comes to the store, in a word that is the same for all who come as that user. Default: "", as nobody. */
  readonly user?: string | undefined;
  /** Whose certificate it shows, which may count as a user. */
  readonly certificate?: string | undefined;
}

/** The world. With a fake of each, an agent runs in a simulator. */
export interface AgentDependencies {
  readonly store: Store;
  readonly clock: Clock;
  readonly disk: Disk;
  readonly folder: AgentFolder;
  readonly machine: Machine;
  readonly guard: Guard;
  readonly createInstance: CreateInstance;
  readonly openChannel: OpenChannel;
  /** What an earlier agent of this folder has left running. */
  readonly leftovers: Pick<Leftovers, "endUnguarded" | "endAllBut">;
  readonly log: Logger;
  /** Planning for the whole cluster, which every agent stands for unless it is told not to. */
  readonly duty?: Pick<PlannerDuty, "start" | "stop"> | undefined;
}

type Ending = "stop-workers" | "leave-workers";

const REGISTER_AGAIN = { initialMs: 500, maxMs: 5_000 } as const;

export class Agent {
  /** Resolves when it was ended; rejects when it can not go on, as when its name belongs to another one now. */
  readonly ended: Promise<void>;
  /** Resolves when it has registered for the first time. */
  readonly registered: Promise<void>;
  readonly #options: AgentOptions;
  readonly #dependencies: AgentDependencies;
  readonly #log: Logger;
  readonly #assignments: Assignments;
  readonly #keyWatches: KeyWatches;
  readonly #tails: LogTails;
  readonly #usage: UsageHistory;
  readonly #events: EventQueue;
  readonly #startedAt: number;
  readonly #abort = new AbortController();
  readonly #wakeup: AutoResetEvent;
  #reporter: StateReporter | undefined;
  #registration: Registration | undefined;
  #cutOff: CutOffWatch | undefined;
  #isRefused = false;
  #isRefusalSaved = false;
  /** As the store was when this agent was last let in. */
  #isLeftAlone = false;
  readonly #refusals: Reminder;
  #ending: Ending | undefined;
  #isDisowned = false;
  #settleRegistered!: () => void;

  constructor(options: AgentOptions, dependencies: AgentDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#log = dependencies.log;
    this.#startedAt = Math.round(dependencies.clock.wallNow());
    this.#wakeup = new AutoResetEvent(dependencies.clock);
    this.#refusals = new Reminder(dependencies.clock);
    this.#keyWatches = new KeyWatches(dependencies);
    this.#tails = new LogTails(options.name, dependencies);
    this.#usage = new UsageHistory(dependencies.folder.path, dependencies);
    const events = new EventWriter(options.name, dependencies);
    this.#events = new EventQueue((news) => events.write(news), dependencies.clock);
    const { name, endpoints, workersAs } = options;
    this.#assignments = new Assignments(
      { agent: name, endpoints, workersAs },
      {
        ...dependencies,
        keyWatches: this.#keyWatches,
        tails: this.#tails,
        isSafe: () => this.safeForMs > 0,
        onChange: (assignment, before) => this.#onChange(assignment, before),
        onOver: (assignment) => this.#onOver(assignment),
      },
    );
    this.registered = new Promise((resolve) => {
      this.#settleRegistered = resolve;
    });
    this.ended = this.#run();
  }

  /**
   * `stop-workers`: asks all to end, and gives the machine's name up when they have. `leave-workers`: they run on until
   * the lease ends, for an agent that is started again on the same folder.
   */
  async end(ending: Ending): Promise<void> {
    this.#ending ??= ending;
    this.#abort.abort();
    this.#wakeup.set();
    await this.ended;
  }

  /** How long the workers may run on without an agent. */
  get safeForMs(): number {
    const stopAtMs = this.#cutOff?.deadline.stopAtMs ?? 0;
    return Math.max(0, stopAtMs - this.#dependencies.clock.now());
  }

  get workerCount(): number {
    return this.#assignments.all.filter(({ isQuiet }) => !isQuiet).length;
  }

  async #run(): Promise<void> {
    try {
      while (this.#ending === undefined) {
        const registration = await this.#register();
        if (registration === undefined) break;
        this.#registration = registration;
        this.#isRefusalSaved = false;
        this.#refusals.forget();
        this.#isDisowned = false;
        // What ran on while it was refused may be others' by now. Before it counts as safe: it would begin again.
        if (this.#cutOff?.isLeftAlone === false) await this.#holdLostWork();
        await this.#serve(registration);
      }
      await this.#endUnregistered();
    } catch (error) {
      await this.#stopAll();
      throw error;
    } finally {
      this.#events.close();
      await Promise.all([
        this.#keyWatches.close(),
        this.#tails.close(),
        this.#usage.save(),
        this.#dependencies.duty?.stop(),
      ]);
    }
  }

  /** Undefined when the agent is to end. */
  async #register(): Promise<Registration | undefined> {
    // Often enough for its workers to run on while it is refused.
    const maxMs = Math.min(REGISTER_AGAIN.maxMs, this.#options.leaseTtlMs / 8);
    const pauses = new Backoff({ ...REGISTER_AGAIN, maxMs });
    let told = "";
    while (this.#ending === undefined) {
      const askedAtMs = this.#dependencies.clock.now();
      try {
        return await register(this.#options, {
          ...this.#dependencies,
          signal: this.#abort.signal,
          record: () => this.#record(),
          endLeftovers: async () => {
            await this.#holdLostWork();
            await this.#dependencies.leftovers.endUnguarded();
          },
        });
      } catch (error) {
        const isNew = this.#registration === undefined;
        // At its start trying again would not help: somebody has given it the wrong user.
        if (error instanceof NameTakenError || (isNew && isRefusal(error))) throw error;
        if (isRefusal(error)) {
          this.#tellRefusal(error, "it tries again");
          if (this.#isLeftAlone) this.#cutOff?.noteLeftAlone(askedAtMs);
        }
        const reason = errorText(error);
        if (reason !== told && !isRefusal(error))
          this.#log.warn(`cannot register yet, trying again: ${reason}`);
        told = reason;
        await this.#wakeup.wait(pauses.nextDelayMs());
      }
    }
    return undefined;
  }

  /** Resolves when the lease is lost and the work that hung on it has ended, or when the agent is to end. */
  async #serve(registration: Registration): Promise<void> {
    const { name } = this.#options;
    const { store, clock, log } = this.#dependencies;
    const { lease, isResumed } = registration;
    const prefix = `${prefixes.orders}${name}/`;
    const { user = "", certificate, leaseTtlMs } = this.#options;
    const access = new AccessView(
      { agent: name, createRevision: registration.createRevision, user, certificate, leaseTtlMs },
      { store, clock, log },
    );
    // A view that has not read anything knows of no orders: that does not mean that there are none.
    const cutOff = this.#watchLease(lease, access, () => {
      if (orders.revision > 0) this.#assignments.reconcile(orders.under(prefix));
    });
    this.#cutOff?.close();
    this.#cutOff = cutOff;
    await cutOff.begin(AbortSignal.any([this.#abort.signal, lease.lost]));
    this.#assignments.release();
    const reporter = new StateReporter({ agent: name, lease: lease.id }, { store, clock, log });
    this.#reporter = reporter;
    // Those that have run on meanwhile: what was told of them went with the last lease.
    for (const assignment of this.#assignments.all) reporter.note(assignment);
    const onChange = (changes: readonly KeyChange[]) => this.#assignments.apply(changes);
    const orders = new LiveView({ prefixes: [prefix], onChange }, { store, clock, log });
    const requests = answerRequests(name, { ...this.#dependencies, usage: this.#usage });
    void access.refresh();
    const machine = this.#reportMachine(registration, access);
    lease.lost.addEventListener("abort", () => this.#wakeup.set(), { once: true });
    log.info(isResumed ? `registered again as ${name}` : `registered as ${name}`);
    this.#settleRegistered();
    this.#dependencies.duty?.start();
    // It is said to be ready also when it was closed before.
    void orders.ready.then(async () => {
      if (orders.revision > 0) await this.#settle(orders.under(prefix));
    });
    while (this.#ending === undefined && !lease.lost.aborted && !this.#isDisowned) {
      await this.#wakeup.wait();
    }
    if (this.#ending === "leave-workers") this.#leaveAll(lease);
    else if (this.#ending === "stop-workers") await this.#giveUp(lease);
    else if (cutOff.isLeftAlone) lease.release();
    else await this.#endLostWork(lease);
    if (this.#ending !== undefined) cutOff.close();
    machine.close();
    reporter.close();
    await Promise.all([orders.close(), requests.close(), access.close()]);
  }

  /** All orders are known: what runs without one is ended, and old folders are removed. */
  async #settle(orders: ReadonlyMap<string, Entry>): Promise<void> {
    const { leftovers, folder, log } = this.#dependencies;
    if (this.#ending !== undefined) return;
    this.#assignments.reconcile(orders);
    try {
      await leftovers.endAllBut((run) => {
        const order = orders.get(keys.order(this.#options.name, run.worker, run.slot));
        return order?.createRevision === run.fencingToken;
      });
      for (const removed of await folder.tidy()) this.#tails.forget(removed);
    } catch (error) {
      log.warn("cannot tidy the data folder", { error });
    }
  }

  #watchLease(lease: StoreLease, access: AccessView, goOn: () => void): CutOffWatch {
    const { clock, guard } = this.#dependencies;
    const mustEnd = (assignment: Assignment) => assignment.endsWhenCutOff;
    return new CutOffWatch(lease, {
      clock,
      guard,
      isLeftAlone: () => this.#askWhetherLeftAlone(lease, access),
      onCutOff: (killAtMs) => {
        const why = this.#isRefused
          ? "the store refuses this agent"
          : "the cluster does not answer";
        this.#log.warn(`${why}: stopping workers before others take them over`);
        this.#assignments.hold(killAtMs, mustEnd);
      },
      onKill: () => this.#assignments.hold(clock.now(), mustEnd),
      onBack: () => {
        if (this.#ending !== undefined) return;
        this.#log.info("the cluster answers again");
        this.#assignments.release();
        goOn();
      },
      onGuardFailure: (error) =>
        this.#log.warn("cannot tell the guard the new deadline", { error }),
    });
  }

  /** See CutOffDependencies. */
  async #askWhetherLeftAlone(lease: StoreLease, access: AccessView): Promise<boolean> {
    if (lease.lost.aborted) return false; // Whoever registers it again finds out.
    this.#isRefused = false;
    try {
      await lease.renew();
      return false;
    } catch (error) {
      if (!isRefusal(error)) return false;
      this.#isRefused = true;
      const { isLeftAlone } = access;
      this.#isLeftAlone = isLeftAlone;
      const [end, runOn] = ["end before others take them over", "run on, and it tries again"];
      this.#tellRefusal(error, `its workers ${isLeftAlone ? runOn : end}`);
      if (isLeftAlone && !this.#isRefusalSaved) await this.#saveLease(lease, access.user);
      return isLeftAlone;
    }
  }

  #tellRefusal(error: PortalError, consequence: string): void {
    if (!this.#refusals.isDue(error.message)) return;
    const advice = adviceFor(error, "portal agent");
    this.#log.warn(
      `the store refuses this agent (${error.message}): ${consequence}. To mend it: ${advice}`,
    );
  }

  /** For the next agent of this folder. */
  async #saveLease({ id }: StoreLease, refusedAs: string | undefined): Promise<void> {
    const { folder, log } = this.#dependencies;
    this.#isRefusalSaved = refusedAs !== undefined;
    try {
      await folder.writeLease({ agent: this.#options.name, id, refusedAs });
    } catch (error) {
      log.warn("cannot write down how the lease stands", { error });
    }
  }

  #reportMachine(registration: Registration, access: AccessView): MachineReport {
    const { store, clock } = this.#dependencies;
    return new MachineReport(registration, {
      store,
      clock,
      record: () => this.#record(),
      onTime: (record) => {
        this.#usage.noteMachine({ ...record, cpus: record.cpus + this.#options.reserveCpu });
        void access.refresh();
        if (this.#isRefusalSaved && !this.#cutOff?.isLeftAlone) {
          this.#refusals.forget();
          void this.#saveLease(registration.lease, undefined);
        }
        void this.#assignments.sample().then((states) => this.#usage.noteInstances(states));
      },
      onDisowned: () => {
        this.#isDisowned = true;
        this.#wakeup.set();
      },
    });
  }

  #leaveAll(lease: StoreLease): void {
    for (const assignment of this.#assignments.all) assignment.leave();
    lease.release();
  }

  async #giveUp(lease: StoreLease): Promise<void> {
    // Whoever plans next finds this agent's work free: it is not for one that ends to give it away.
    await Promise.all([this.#stopAll(), this.#dependencies.duty?.stop()]);
    const { store, folder, guard, log } = this.#dependencies;
    try {
      await store.commit([], [{ delete: keys.access(this.#options.name) }]);
      await lease.revoke();
      await folder.writeLease(undefined);
    } catch (error) {
      log.warn("cannot give the lease up: it ends by itself", { error });
    }
    await guard.release();
  }

  /** Without a lease to give up it may still have workers. */
  async #endUnregistered(): Promise<void> {
    if (this.#ending === "stop-workers") await this.#stopAll();
    for (const assignment of this.#assignments.all) assignment.leave();
    this.#cutOff?.close();
  }

  async #stopAll(): Promise<void> {
    this.#assignments.hold(Number.POSITIVE_INFINITY);
    await this.#assignments.untilQuiet();
    for (const assignment of this.#assignments.all) assignment.leave();
  }

  /** Others may have the work from now on. */
  async #endLostWork(lease: StoreLease): Promise<void> {
    this.#log.warn("the lease is lost: what hung on it ends, then this agent registers again");
    await this.#holdLostWork();
    // After somebody has deleted the agent's record the lease may still live.
    lease.release();
  }

  /** Resolves when nothing of it runs. It begins again when it is registered and an order for it still stands. */
  async #holdLostWork(): Promise<void> {
    const mustEnd = (assignment: Assignment) => assignment.endsWhenCutOff;
    this.#assignments.hold(this.#dependencies.clock.now(), mustEnd);
    await this.#assignments.untilQuiet(mustEnd);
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
    this.#reporter?.note(assignment);
    const { state, id } = assignment;
    const change = describeChange(id, before, state);
    if (change === undefined) return;
    const { worker, slot, generation } = state;
    const { kind, level, text: message } = change;
    this.#log[level](message, { kind, worker, slot, generation });
    if (kind === "stopping") return;
    this.#events.note({ kind, message, worker, slot, agent: this.#options.name });
  }

  #onOver(assignment: Assignment): void {
    this.#reporter?.forget(assignment);
    if (assignment.order.stop) this.#log.info(`stopped ${assignment.id}`);
  }
}
