// Whether one run of an instance is well, by the checks of its worker: first whether it has started, then, side by side,
// whether it can take work and whether it lives. Without checks it is ready after a second.

import type { Clock, Timer } from "../../io/time/clock.ts";
import type { Check, WorkerSpec } from "../model/worker-spec.ts";
import { describeMs } from "./describe.ts";
import type { RunProbe } from "./probes.ts";
import { RepeatedCheck } from "./repeated-check.ts";

export interface HealthOptions {
  readonly checks: WorkerSpec["checks"];
  /** It was ready under an earlier agent, and is until a check says otherwise. */
  readonly isReady: boolean;
}

export interface HealthListener {
  /** `why` it is not, in words. */
  onReady(isReady: boolean, why: string): void;
  /** It has to be restarted. At most once. */
  onUnwell(why: string): void;
}

export interface HealthDependencies {
  readonly clock: Clock;
  readonly runProbe: RunProbe;
  /** A number in [0, 1). */
  readonly random: () => number;
}

const readyAfterMs = 1_000;
/** For a worker that sends heartbeats without a check that says how long they may stay away. */
const heartbeatPatienceMs = 30_000;
/** Workers send one every two seconds. */
const heartbeatPatienceMinMs = 5_000;
const HEARTBEAT_LOOKS = 10;

export class Health {
  readonly #checks: WorkerSpec["checks"];
  readonly #listener: HealthListener;
  readonly #dependencies: HealthDependencies;
  readonly #running = new Set<RepeatedCheck>();
  readonly #timers = new Map<"start" | "ready" | "heartbeat", Timer>();
  #isStarted = false;
  #isReady: boolean;
  #hasSaidReady = false;
  #looksWithoutHeartbeat = 0;
  #isOver = false;

  constructor(options: HealthOptions, listener: HealthListener, dependencies: HealthDependencies) {
    this.#checks = options.checks;
    this.#listener = listener;
    this.#dependencies = dependencies;
    this.#isReady = options.isReady;
    const { start } = this.#checks;
    if (start === undefined || options.isReady) this.#noteStarted(readyAfterMs);
    else this.#begin(start);
  }

  /** It has said that it is ready. */
  noteReady(): void {
    this.#hasSaidReady = true;
    const { start, ready } = this.#checks;
    if (!this.#isStarted && start !== undefined && isMessage(start)) this.#noteStarted(0);
    else if (this.#isStarted && ready !== undefined && isMessage(ready)) this.#setReady(true, "");
  }

  /** From the first one on they have to go on. */
  noteHeartbeat(): void {
    this.#looksWithoutHeartbeat = 0;
    if (!this.#isOver && !this.#timers.has("heartbeat")) this.#lookForHeartbeat();
  }

  stop(): void {
    this.#isOver = true;
    for (const check of this.#running) check.stop();
    for (const timer of this.#timers.values()) timer.cancel();
  }

  #begin(start: Check): void {
    const { startTimeoutMs } = this.#checks;
    let last = "";
    this.#setTimer("start", startTimeoutMs, () => {
      this.#noteUnwell(`had not started after ${describeMs(startTimeoutMs)}${last && `: ${last}`}`);
    });
    if (isMessage(start)) {
      this.#listener.onReady(false, "has not said yet that it is ready");
      return;
    }
    const check = this.#repeat(start, true, (why) => {
      last = why ?? "";
      if (why !== undefined) return this.#listener.onReady(false, `starts: ${why}`);
      check?.stop();
      this.#noteStarted(0);
    });
  }

  #noteStarted(readyAfterMs: number): void {
    if (this.#isStarted || this.#isOver) return;
    this.#isStarted = true;
    this.#timers.get("start")?.cancel();
    const { ready, live } = this.#checks;
    if (ready === undefined) {
      this.#setTimer("ready", readyAfterMs, () => this.#setReady(true, ""));
    } else if (!isMessage(ready)) {
      this.#repeat(ready, !this.#isReady, (why, failures) => {
        if (why === undefined) this.#setReady(true, "");
        else if (!this.#isReady || failures >= ready.failures)
          this.#setReady(false, `not ready: ${why}`);
      });
    } else if (this.#hasSaidReady) this.#setReady(true, "");
    else if (!this.#isReady) this.#listener.onReady(false, "has not said yet that it is ready");
    if (live === undefined) return;
    if (isMessage(live)) return this.#lookForHeartbeat();
    this.#repeat(live, false, (why, failures) => {
      if (why !== undefined && failures >= live.failures) this.#noteUnwell(`was not well: ${why}`);
    });
  }

  /** In small steps: when this process has stood still itself, heartbeats that wait to be read come before the last. */
  #lookForHeartbeat(): void {
    const { live } = this.#checks;
    const givenMs =
      live !== undefined && isMessage(live) ? live.intervalMs * live.failures : undefined;
    const patienceMs = Math.max(givenMs ?? heartbeatPatienceMs, heartbeatPatienceMinMs);
    this.#setTimer("heartbeat", patienceMs / HEARTBEAT_LOOKS, () => {
      if (++this.#looksWithoutHeartbeat <= HEARTBEAT_LOOKS) return this.#lookForHeartbeat();
      this.#noteUnwell(`hung: no heartbeat for ${describeMs(patienceMs)}`);
    });
  }

  #setReady(isReady: boolean, why: string): void {
    this.#isReady = isReady;
    this.#listener.onReady(isReady, why);
  }

  #noteUnwell(why: string): void {
    if (this.#isOver) return;
    this.stop();
    this.#listener.onUnwell(why);
  }

  #repeat(
    check: Check,
    isEager: boolean,
    onResult: (why: string | undefined, failures: number) => void,
  ): RepeatedCheck | undefined {
    if (isMessage(check)) return undefined;
    const { probe } = check;
    if ("message" in probe) return undefined;
    const repeated = new RepeatedCheck({ check, probe, isEager, onResult }, this.#dependencies);
    this.#running.add(repeated);
    return repeated;
  }

  #setTimer(name: "start" | "ready" | "heartbeat", delayMs: number, callback: () => void): void {
    if (!this.#isOver) this.#timers.set(name, this.#dependencies.clock.setTimer(delayMs, callback));
  }
}

function isMessage(check: Check): boolean {
  return "message" in check.probe;
}
