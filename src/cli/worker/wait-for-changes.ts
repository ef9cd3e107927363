// Implements `--wait`: follows changes to their final outcome, prints the progress, and explains each failure.

import { InterruptedError, OperationError } from "../../base/operation-error.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { InstanceView, WorkerView } from "../../scheduler/commands/api/api.ts";
import {
  type AwaitedChange,
  type ChangeOutcome,
  outcomeOf,
} from "../../scheduler/commands/view/change-outcome.ts";
import { ClusterWatch } from "../../scheduler/commands/view/cluster-watch.ts";
import { whyReasons } from "../../scheduler/commands/view/why-view.ts";
import { workerViews } from "../../scheduler/commands/view/worker-view.ts";
import { dependenciesOf } from "../../scheduler/planner/plan/dependencies.ts";
import type { ClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { buildSlot, releaseSlot } from "../../scheduler/shared/model/names.ts";
import { isApp } from "../../scheduler/shared/model/processes.ts";
import { isCurrent, type WorkerRecord } from "../../scheduler/shared/model/records.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import { onInterrupt } from "../terminal/interrupt.ts";
import type { CommandOutput } from "./command-output.ts";
import { lastOutputText } from "./describe.ts";

/** Prints a line of progress. It does nothing when the output is JSON. */
export type PrintLine = (line: string) => void;

export interface WaitOptions {
  readonly print: PrintLine;
  readonly output?: CommandOutput | undefined;
  /** Whether to omit the line that reports a successful change. */
  readonly omitsSummary?: boolean;
  /**
   * Limits the whole wait. Without it, the wait for a change fails only after a minute without
   * progress.
   */
  readonly timeoutMs?: number | undefined;
  readonly clock?: Clock;
}

/** The reasons for a delay are printed once no instance has changed for this long. */
const explainAfterMs = 3_000;
const stalledMs = 60_000;

/**
 * Resolves when all changes have succeeded. Otherwise throws one OperationError that lists every change that failed or
 * timed out. A signal also makes it throw, because the outcome is unknown then. So does a store
 * that cannot be read.
 */
export async function waitForChanges(
  store: Store,
  changes: readonly AwaitedChange[],
  options: WaitOptions,
): Promise<void> {
  const { clock = systemClock } = options;
  using interruption = onInterrupt();
  await using watch = new ClusterWatch(store, clock, interruption.signal);
  const { cluster } = watch;
  const waits = changes.map((change) => new ChangeWait(change, cluster, { ...options, clock }));
  const open = new Set(waits);
  const failures: OperationError[] = [];
  const interrupted = (hint?: string) =>
    new InterruptedError("stopped waiting; the change continues", hint);
  if (!(await watch.load())) throw interrupted();
  backdateReadiness(cluster, clock);
  for (;;) {
    const names = new Set(Array.from(open, ({ name }) => name));
    const workers = new Map(
      workerViews(cluster, clock.wallNow(), names).map((it) => [it.name, it]),
    );
    for (const wait of open) {
      const result = wait.check(workers.get(wait.name));
      if (result instanceof OperationError) failures.push(result);
      if (result !== "pending") open.delete(wait);
    }
    const [next] = open;
    if (!next) break;
    if (interruption.signal.aborted) {
      failures.push(interrupted(`\`portal worker show ${next.name}\` shows its progress`));
      break;
    }
    await watch.next();
  }
  const [first] = failures;
  if (!first) return;
  if (waits.some(({ hasTimedOut }) => hasTimedOut)) await watch.confirm();
  const message = failures.map((failure) => failure.message).join("\n");
  throw new (first instanceof InterruptedError ? InterruptedError : OperationError)(
    message,
    first.hint,
  );
}

/**
 * Counts the time for which instances were ready before the wait began, so that the wait for an
 * unchanged worker succeeds immediately.
 */
function backdateReadiness(cluster: ClusterState, clock: Clock): void {
  for (const worker of cluster.workers.values()) {
    for (const allocation of worker.slots.values()) {
      const readySince = allocation.state?.readySince;
      if (allocation.readySeenMs === undefined || readySince === undefined) continue;
      allocation.readySeenMs -= Math.max(0, clock.wallNow() - readySince);
    }
  }
}

/** The state of the wait for one change. */
class ChangeWait {
  readonly name: string;
  hasTimedOut = false;
  readonly #change: AwaitedChange;
  readonly #record: WorkerRecord;
  readonly #cluster: ClusterState;
  readonly #options: WaitOptions & { readonly clock: Clock };
  readonly #startedMs: number;
  /** The state that was last printed for each instance. */
  readonly #shown = new Map<string, string>();
  /** When each instance was first seen ready. Becoming ready again after a crash is not progress. */
  readonly #firstReadyMs = new Map<string, number>();
  #lastChangeMs: number;
  #progressMs: number;
  #hasExplained = false;
  /** The agents whose builds have been announced. */
  readonly #building = new Set<string>();

  constructor(
    change: AwaitedChange,
    cluster: ClusterState,
    options: WaitOptions & { readonly clock: Clock },
  ) {
    this.#change = change;
    this.#record = "deleted" in change ? change.deleted : change.record;
    this.name = this.#record.spec.name;
    this.#cluster = cluster;
    this.#options = options;
    this.#startedMs = options.clock.now();
    this.#lastChangeMs = this.#startedMs;
    this.#progressMs = this.#startedMs;
  }

  /** Prints what has changed since the last call, and returns the outcome so far. */
  check(worker: WorkerView | undefined): "pending" | "succeeded" | OperationError {
    const { print, omitsSummary, timeoutMs, clock } = this.#options;
    const nowMs = clock.now();
    const tookMs = nowMs - this.#startedMs;
    if (worker) this.#showProgress(worker, nowMs);
    const outcome = outcomeOf(this.#cluster, this.#change, nowMs);
    if (outcome.state === "succeeded") {
      const status = worker && !("deleted" in this.#change) ? statusText(worker) : "gone";
      if (!omitsSummary) print(`${this.name} is ${status} after ${(tookMs / 1000).toFixed(1)} s`);
      return "succeeded";
    }
    if (this.#isProgressing(nowMs)) this.#progressMs = nowMs;
    const isLate =
      timeoutMs === undefined ? nowMs - this.#progressMs > this.#maxStallMs() : tookMs > timeoutMs;
    this.hasTimedOut = outcome.state === "pending" && isLate;
    return outcome.state === "pending" && !isLate
      ? "pending"
      : this.#failure(outcome, worker, tookMs);
  }

  /** A download shows no progress, so the planner's deadline decides for such a worker. */
  #maxStallMs(): number {
    const { artifact, update } = this.#record.spec;
    return stalledMs + (artifact ? update.deadlineMs : 0);
  }

  #showProgress(worker: WorkerView, nowMs: number): void {
    const { print, output } = this.#options;
    output?.update(this.#cluster.workers.get(this.name));
    if (this.#shown.size === 0) markEarlierAsShown(worker, this.#record.generation, this.#shown);
    if (printStateChanges(print, worker, this.#shown)) this.#lastChangeMs = nowMs;
    for (const { state } of this.#cluster.workers.get(this.name)?.slots.values() ?? []) {
      if (!state?.isBuilding || state.isInstalling || this.#building.has(state.agent)) continue;
      this.#building.add(state.agent);
      const logs = `\`portal worker logs ${this.name}/${buildSlot} -f\` shows the output`;
      print(`  ${state.message} on ${state.agent}${output ? "" : `; ${logs}`}`);
    }
    // Instances that exist have already printed their own reasons.
    const isMissing = this.#shown.size < worker.wanted || worker.deployment?.halted === "waiting";
    if (!isMissing || this.#hasExplained || nowMs - this.#lastChangeMs <= explainAfterMs) return;
    this.#hasExplained = true;
    for (const reason of this.#reasons(worker)) print(`  ${reason}`);
  }

  /**
   * Whether the worker or one of its dependencies is making progress: a job, build or release command
   * is running, or an instance has become ready for the first time and is within
   * `update.healthyMs`.
   */
  #isProgressing(nowMs: number): boolean {
    let isProgressing = false;
    for (const name of [this.name, ...dependenciesOf(this.#cluster, this.name).keys()]) {
      const worker = this.#cluster.workers.get(name);
      const record = worker?.record?.value;
      if (!worker || !record || record.stopped || record.spec.schedule) continue;
      for (const { slot, state } of worker.slots.values()) {
        if (state?.isBuilding || (slot === releaseSlot && state?.pid)) isProgressing = true;
        if (state?.isInstalling) isProgressing = true;
        if (!state || !isCurrent(record, state.generation)) continue;
        if (record.spec.kind === "job") {
          isProgressing ||= state.pid !== undefined;
        } else if (state.ready) {
          const id = `${name}/${slot}/${state.generation}`;
          const firstMs = this.#firstReadyMs.get(id) ?? nowMs;
          this.#firstReadyMs.set(id, firstMs);
          isProgressing ||= nowMs <= firstMs + record.spec.update.healthyMs;
        }
      }
    }
    return isProgressing;
  }

  #failure(outcome: ChangeOutcome, worker: WorkerView | undefined, tookMs: number): OperationError {
    const { name } = this;
    const error = (message: string, hint: string) => new OperationError(message, hint);
    const words = lastOutputText(worker?.lastWords).trimEnd();
    const history = `\`portal worker history ${name}\` shows the current and earlier generations`;
    if (outcome.state === "rolled-back") {
      const title =
        "isRollback" in this.#change && this.#change.isRollback
          ? `the rollback of ${name} has failed and was undone`
          : `${name} was rolled back`;
      return error(`${title}: ${outcome.reason}${words}`, history);
    }
    if (outcome.state === "superseded") {
      const hint = worker ? history : "`portal worker list` shows the remaining workers";
      return error(`the change to ${name} was superseded: ${outcome.reason}`, hint);
    }
    if (outcome.state === "blocked") {
      const hint = `${name} continues automatically once its dependencies are met`;
      return error(`${name} is blocked: ${outcome.reason}`, hint);
    }
    const late = `${this.#unreachedGoal()} after ${Math.round(tookMs / 1000)} s`;
    const title = `${name} ${outcome.state === "failed" ? "has failed" : late}`;
    const [logs, status] = isApp(this.#record.spec)
      ? ["logs --app", "status --app"]
      : ["worker logs", "worker show"];
    return error(
      [title, ...(worker ? this.#reasons(worker) : [])].join("\n  ") + words,
      `\`portal ${logs} ${name}\` shows its output, and \`portal ${status} ${name}\` shows its status`,
    );
  }

  #unreachedGoal(): string {
    const { stopped, spec } = this.#record;
    if ("deleted" in this.#change || stopped || spec.count === 0) return "has not stopped";
    return spec.kind === "job" && !spec.schedule ? "has not finished" : "is not ready";
  }

  #reasons(worker: WorkerView): string[] {
    const { clock } = this.#options;
    return whyReasons(this.#cluster, worker, { ms: clock.now(), wallMs: clock.wallNow() }).slice(
      0,
      5,
    );
  }
}

/** Marks the instances of earlier generations as printed, so that only their changes appear. */
function markEarlierAsShown(
  worker: WorkerView,
  generation: number,
  shown: Map<string, string>,
): void {
  for (const instance of worker.instances) {
    if ((instance.generation ?? generation) < generation) {
      shown.set(instance.id, stateOf(instance));
    }
  }
}

function stateOf({ phase, ready, pid, generation }: InstanceView): string {
  return `${ready ? "ready" : phase} ${pid} ${generation}`;
}

/** Prints a line for each instance whose state has changed, and returns whether there were any. */
function printStateChanges(
  print: PrintLine,
  worker: WorkerView,
  shown: Map<string, string>,
): boolean {
  let hasChanged = false;
  for (const instance of worker.instances) {
    const { id, phase, ready, agent, pid, message } = instance;
    if (phase === "waiting" || phase === "placed") continue;
    if (phase === "starting" && pid === undefined && !instance.isBlocked) continue;
    const unready = instance.suspicion ? "failing" : instance.isDone ? "done" : phase;
    const state = ready ? "ready" : unready;
    const key = stateOf(instance);
    if (shown.get(id) === key) continue;
    shown.set(id, key);
    hasChanged = true;
    const where = agent === undefined ? "" : ` on ${agent}`;
    const process = pid === undefined ? "" : `, pid ${pid}`;
    const why = ready || message === "" ? "" : `: ${message}`;
    print(`  ${id} ${state}${where}${process}${why}`);
    // Print the output only for the first crash, because a startup failure repeats on every attempt
    // and in every instance.
    if (phase === "backoff" && instance.restarts === 0 && worker.lastWords?.instance === id) {
      for (const line of worker.lastWords.lines) print(`    | ${line}`);
    }
  }
  return hasChanged;
}

function statusText({ ready, wanted, status }: WorkerView): string {
  return status === "running" ? `running: ${ready} of ${wanted} ready` : status;
}
