// Decides what follows the end of a run: another start after a delay, or the instance's outcome.

import type { Clock, Timer } from "../../../io/time/clock.ts";
import { describeMs } from "../../shared/model/describe.ts";
import { RestartPolicy, restartRulesOf } from "../../shared/model/restart-policy.ts";
import { restartPolicy, type WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { ExitResult } from "./run-monitor.ts";
import { TimeLimit, type TimeLimitDependencies } from "./time-limit.ts";
import type { InstanceFacts, InstanceOutcome } from "./types.ts";

export interface RunResult extends ExitResult {
  /**
   * True if the machine lacked the resources to start the program, which is not the program's
   * fault.
   */
  readonly lacksResources?: boolean;
}

interface ExitPolicyDependencies extends TimeLimitDependencies {
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

const machineRetryMs = 10_000;
/**
 * After this many failed starts, a service is given up so that it can move to another machine. A
 * job keeps retrying until its time limit, because giving up would be stored as its result.
 */
const maxMachineRetries = 18;

export class ExitPolicy {
  readonly #spec: WorkerSpec;
  readonly #clock: Clock;
  readonly #restarts: RestartPolicy;
  readonly #timeLimit: TimeLimit;
  /** Number of consecutive starts that failed for lack of resources. */
  #machineRetries = 0;

  constructor(spec: WorkerSpec, dependencies: ExitPolicyDependencies) {
    this.#spec = spec;
    this.#clock = dependencies.clock;
    this.#restarts = new RestartPolicy(restartRulesOf(spec), dependencies.random);
    this.#timeLimit = new TimeLimit(spec.timeLimitMs, dependencies);
  }

  /** Resets the limits, after a restart that a user requested. */
  reset(): void {
    this.#restarts.reset();
    this.#timeLimit.reset();
  }

  /** Notes that a run was adopted. A job's earlier restarts still count towards its limit. */
  adopt(restarts: number): void {
    if (this.#spec.kind === "job") this.#restarts.resume(this.#clock.now(), restarts);
  }

  /** Notes that a run has begun. See `TimeLimit.watch`. */
  watch(...run: Parameters<TimeLimit["watch"]>): Timer | undefined {
    this.#machineRetries = 0;
    return this.#timeLimit.watch(...run);
  }

  /**
   * Returns the delay before the next start in milliseconds, or undefined if the instance must not
   * restart.
   */
  delayAfter(end: RunResult): number | undefined {
    const spec = this.#spec;
    if (end.lacksResources) {
      const isOver = ++this.#machineRetries > maxMachineRetries && spec.kind === "service";
      return isOver ? undefined : this.#timeLimit.admit(machineRetryMs);
    }
    const policy = restartPolicy(spec);
    if (policy === "never" || (end.succeeded && (policy === "on-failure" || spec.kind === "job"))) {
      return undefined;
    }
    return this.#timeLimit.admit(this.#restarts.next(this.#clock.now(), end.ranMs));
  }

  /** Returns the outcome of an instance that does not restart after this run. */
  outcomeOf(end: RunResult, facts: InstanceFacts): InstanceOutcome {
    const { exitCode, signal, startedAt, lastLines } = facts;
    const { attempts, windowMs } = this.#spec.restart;
    const mayRestart = restartPolicy(this.#spec) !== "never" && attempts > 0;
    const hitRestartLimit = !end.succeeded && mayRestart && !end.lacksResources;
    const restarts = attempts === 1 ? "1 restart" : `${attempts} restarts`;
    const period = this.#spec.kind === "job" ? "" : ` within ${describeMs(windowMs)}`;
    const limit = `reached the limit of ${restarts}${period}`;
    return {
      succeeded: end.succeeded,
      exitCode,
      signal,
      startedAt,
      endedAt: this.#clock.wallNow(),
      ...(lastLines && !end.succeeded && { lastLines }),
      ...(end.lacksResources && { lacksResources: true }),
      message:
        this.#timeLimit.explain(end.message) ??
        (hitRestartLimit ? `${end.message}; ${limit}` : end.message),
    };
  }
}
