// Runs a Node program as several processes that share their listening ports. A process that exits
// is restarted while the others keep serving. If none is left, or one exceeds its restart limit,
// the instance exits and the agent's restart policy applies.

import type { Worker } from "node:cluster";
import { constants } from "node:os";
import type { Clock } from "../../io/time/clock.ts";
import { RestartPolicy } from "../instance/restart-policy.ts";
import type { restartPolicy, WorkerSpec } from "../model/worker-spec.ts";

export interface ProcessRules {
  readonly processes: number;
  /** Name of the environment variable that holds each process's index. */
  readonly numberAs: string;
  readonly policy: ReturnType<typeof restartPolicy>;
  readonly restart: WorkerSpec["restart"];
}

export interface ProcessSetDependencies {
  readonly clock: Clock;
  readonly random: () => number;
  readonly fork: (variables: Readonly<Record<string, string>>) => Worker;
  /** Called when all processes have called `process.send("ready")`. */
  readonly onReady: () => void;
  readonly report: (line: string) => void;
  readonly exit: (code: number) => void;
}

export class ProcessSet {
  readonly #rules: ProcessRules;
  readonly #dependencies: ProcessSetDependencies;
  readonly #living = new Set<Worker>();
  readonly #ready = new Set<number>();
  #isStopping = false;
  /**
   * Number of processes that are waiting to restart. If any is, the instance exits with a failure.
   */
  #waiting = 0;
  /** Exit code of the first process that failed and was not restarted. */
  #exitCode = 0;

  constructor(rules: ProcessRules, dependencies: ProcessSetDependencies) {
    this.#rules = rules;
    this.#dependencies = dependencies;
    for (let index = 0; index < rules.processes; index++) {
      this.#start(index, new RestartPolicy(rules.restart, dependencies.random));
    }
  }

  /** Forwards the signal to all processes and disables restarts. */
  stop(signal: NodeJS.Signals): void {
    this.#isStopping = true;
    for (const child of this.#living) child.process.kill(signal);
  }

  #start(index: number, restarts: RestartPolicy): void {
    if (this.#isStopping) return;
    const { clock, fork, onReady, report } = this.#dependencies;
    const startedMs = clock.now();
    const child = fork({ [this.#rules.numberAs]: String(index) });
    const onEnd = (code: number) => {
      if (this.#living.delete(child)) this.#onExit(index, code, restarts, startedMs);
    };
    this.#living.add(child);
    child.on("message", (message) => {
      if (message === "ready" && this.#ready.add(index).size === this.#rules.processes) onReady();
    });
    child.on("exit", (code: number | null, signal: NodeJS.Signals) =>
      onEnd(code ?? 128 + constants.signals[signal]),
    );
    child.on("error", (error) => {
      // Only spawn errors matter. Other errors come from sending to a process that has just exited.
      if (child.process.pid !== undefined) return;
      report(`cannot start process ${index}: ${error.message}`);
      onEnd(127);
    });
  }

  #onExit(index: number, code: number, restarts: RestartPolicy, startedMs: number): void {
    const { clock, report, exit } = this.#dependencies;
    const { policy } = this.#rules;
    const isWanted = policy === "always" || (policy === "on-failure" && code !== 0);
    if (this.#living.size === 0 || this.#isStopping || !isWanted) {
      this.#exitCode ||= code;
      if (this.#living.size === 0) exit(this.#exitCode || Math.min(this.#waiting, 1));
      return;
    }
    const delayMs = restarts.next(clock.now(), clock.now() - startedMs);
    const next = delayMs === undefined ? "restart limit reached" : "restarting";
    report(`process ${index} exited with code ${code}; ${next}`);
    if (delayMs === undefined) return exit(code || 1);
    this.#waiting++;
    clock.setTimer(delayMs, () => {
      this.#waiting--;
      this.#start(index, restarts);
    });
  }
}
