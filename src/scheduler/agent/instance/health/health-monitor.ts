// Runs the health checks for one run of an instance. The startup check comes first. The readiness
// and liveness checks then run concurrently. Without a readiness check, default-check.ts judges a run
// that receives traffic, and any other run becomes ready after one second.
//
// One passed probe makes a run ready, and it stays ready through several failures. That suits
// traffic, but is too little evidence for an update. Readiness is therefore reported as unconfirmed
// until probes have passed without a failure from the start to the end of `confirmMs`.

import type { Timer } from "../../../../io/time/clock.ts";
import { describeMs } from "../../../shared/model/describe.ts";
import type { Check, WorkerSpec } from "../../../shared/model/worker-spec.ts";
import {
  confirmingProbes,
  DefaultCheck,
  type DefaultCheckTarget,
  type ReadinessListener,
} from "./default-check.ts";
import { RepeatedCheck, type RepeatedCheckDependencies } from "./repeated-check.ts";

export interface HealthMonitorOptions {
  readonly checks: WorkerSpec["checks"];
  /** Present if the run receives traffic. */
  readonly target?: DefaultCheckTarget | undefined;
  /** True if the run was ready under an earlier agent. It stays ready until a check fails. */
  readonly isReady: boolean;
  /** How long the readiness probes must keep passing to confirm readiness. The default is 0. */
  readonly confirmMs?: number;
}

export interface HealthListener extends ReadinessListener {
  /** Reports that the run must be restarted. Called at most once. */
  onUnhealthy(why: string): void;
}

const readyAfterMs = 1_000;
/** Heartbeat timeout for a worker that sends heartbeats but has no liveness check that sets one. */
const defaultHeartbeatTimeoutMs = 30_000;
/** Lower bound of the heartbeat timeout. Workers send a heartbeat every two seconds. */
const minHeartbeatTimeoutMs = 5_000;
const heartbeatSteps = 10;

export class HealthMonitor {
  readonly #checks: WorkerSpec["checks"];
  readonly #target: DefaultCheckTarget | undefined;
  readonly #listener: HealthListener;
  readonly #dependencies: RepeatedCheckDependencies;
  readonly #running = new Set<RepeatedCheck | DefaultCheck>();
  readonly #timers = new Map<"start" | "ready" | "heartbeat", Timer>();
  readonly #confirmMs: number;
  #isStarted = false;
  #isReady: boolean;
  #hasReportedReady = false;
  #stepsWithoutHeartbeat = 0;
  #isStopped = false;

  constructor(
    options: HealthMonitorOptions,
    listener: HealthListener,
    dependencies: RepeatedCheckDependencies,
  ) {
    this.#checks = options.checks;
    this.#target = options.target;
    this.#listener = listener;
    this.#dependencies = dependencies;
    this.#isReady = options.isReady;
    this.#confirmMs = options.confirmMs ?? 0;
    const { start } = this.#checks;
    if (start === undefined || options.isReady) this.#noteStarted(readyAfterMs);
    else this.#runStartupCheck(start);
  }

  /** Handles the worker's "ready" message. */
  noteReady(): void {
    this.#hasReportedReady = true;
    const { start, ready } = this.#checks;
    if (!this.#isStarted && start !== undefined && isMessage(start)) this.#noteStarted(0);
    else if (this.#isStarted && ready !== undefined && isMessage(ready)) this.#setReady(true, "");
  }

  /** Handles a heartbeat. After the first one, missing heartbeats count as a failure. */
  noteHeartbeat(): void {
    this.#stepsWithoutHeartbeat = 0;
    if (!this.#isStopped && !this.#timers.has("heartbeat")) this.#awaitHeartbeat();
  }

  stop(): void {
    this.#isStopped = true;
    for (const check of this.#running) check.stop();
    for (const timer of this.#timers.values()) timer.cancel();
  }

  #runStartupCheck(start: Check): void {
    const { startTimeoutMs } = this.#checks;
    let last = "";
    this.#setTimer("start", startTimeoutMs, () => {
      this.#fail(
        `did not pass its startup check within ${describeMs(startTimeoutMs)}${last && `: ${last}`}`,
      );
    });
    if (isMessage(start)) {
      this.#listener.onReady(false, "has not reported readiness yet");
      return;
    }
    const check = this.#repeat(start, true, (why) => {
      last = why ?? "";
      if (why !== undefined) return this.#listener.onReady(false, `starting: ${why}`);
      check?.stop();
      this.#noteStarted(0);
    });
  }

  #noteStarted(readyAfterMs: number): void {
    if (this.#isStarted || this.#isStopped) return;
    this.#isStarted = true;
    this.#timers.get("start")?.cancel();
    const { ready, live } = this.#checks;
    if (ready === undefined && this.#target) {
      const options = { ...this.#target, isReady: this.#isReady, confirmMs: this.#confirmMs };
      this.#running.add(new DefaultCheck(options, this.#listener, this.#dependencies));
    } else if (ready === undefined) {
      this.#setTimer("ready", readyAfterMs, () => this.#setReady(true, ""));
    } else if (!isMessage(ready)) {
      this.#runReadinessCheck(ready);
    } else if (this.#hasReportedReady) this.#setReady(true, "");
    else if (!this.#isReady) this.#listener.onReady(false, "has not reported readiness yet");
    if (live === undefined) return;
    if (isMessage(live)) return this.#awaitHeartbeat();
    this.#repeat(live, false, (why, failures) => {
      if (why !== undefined && failures >= live.failures)
        this.#fail(`failed its liveness check: ${why}`);
    });
  }

  #runReadinessCheck(ready: Check): void {
    const { clock } = this.#dependencies;
    let isConfirmed = false;
    let confirmAtMs: number | undefined;
    const onResult = (why: string | undefined, failures: number): void => {
      if (why === undefined) {
        confirmAtMs ??= clock.now() + this.#confirmMs;
        isConfirmed ||= clock.now() >= confirmAtMs;
        return this.#setReady(true, "", !isConfirmed);
      }
      confirmAtMs = undefined;
      if (this.#isReady && failures < ready.failures) return;
      isConfirmed = false;
      this.#setReady(false, `not ready: ${why}`);
    };
    this.#repeat(ready, !this.#isReady, onResult, () => {
      if (isConfirmed || confirmAtMs === undefined) return Number.POSITIVE_INFINITY;
      return Math.max(1, Math.min(confirmAtMs - clock.now(), this.#confirmMs / confirmingProbes));
    });
  }

  /**
   * Counts the timeout in several short steps. If the agent itself was paused, it therefore reads
   * the queued heartbeats before the last step expires.
   */
  #awaitHeartbeat(): void {
    const { live } = this.#checks;
    const configuredMs =
      live !== undefined && isMessage(live) ? live.intervalMs * live.failures : undefined;
    const timeoutMs = Math.max(configuredMs ?? defaultHeartbeatTimeoutMs, minHeartbeatTimeoutMs);
    this.#setTimer("heartbeat", timeoutMs / heartbeatSteps, () => {
      if (++this.#stepsWithoutHeartbeat <= heartbeatSteps) return this.#awaitHeartbeat();
      this.#fail(`hung: no heartbeat for ${describeMs(timeoutMs)}`);
    });
  }

  #setReady(isReady: boolean, why: string, isUnconfirmed = false): void {
    this.#isReady = isReady;
    this.#listener.onReady(isReady, why, isUnconfirmed);
  }

  #fail(why: string): void {
    if (this.#isStopped) return;
    this.stop();
    this.#listener.onUnhealthy(why);
  }

  #repeat(
    check: Check,
    isEager: boolean,
    onResult: (why: string | undefined, failures: number) => void,
    maxDelayMs?: () => number,
  ): RepeatedCheck | undefined {
    const { probe } = check;
    if ("message" in probe) return undefined;
    const repeated = new RepeatedCheck(
      { check, probe, isEager, onResult, maxDelayMs },
      this.#dependencies,
    );
    this.#running.add(repeated);
    return repeated;
  }

  #setTimer(name: "start" | "ready" | "heartbeat", delayMs: number, callback: () => void): void {
    if (!this.#isStopped)
      this.#timers.set(name, this.#dependencies.clock.setTimer(delayMs, callback));
  }
}

function isMessage(check: Check): boolean {
  return "message" in check.probe;
}
