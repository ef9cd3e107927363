// Runs a Node program as several processes that share their listening ports. A process that exits
// is restarted while the others keep serving. If none is left, or one exceeds its restart limit,
// the instance exits and the agent's restart policy applies.
//
// A reload replaces the processes one at a time. It starts the replacement first, and retires the
// old process only when the replacement serves. If a replacement fails, the reload ends and the
// remaining old processes keep serving.

import type { ChildProcess } from "node:child_process";
import { constants } from "node:os";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { platform } from "../../io/platform/platform.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { describeMs } from "../shared/model/describe.ts";
import { RestartPolicy } from "../shared/model/restart-policy.ts";
import type { Program } from "../shared/protocols/worker-messages.ts";

export interface Child {
  readonly process: Pick<ChildProcess, "pid" | "on" | "kill" | "send" | "connected">;
  /** Registers a callback for when the process starts to listen on a shared port. */
  onListening(callback: () => void): void;
  /** Stops passing new connections to the process. Its open connections are not affected. */
  withdraw(): void;
}

export interface ProcessSetDependencies {
  readonly clock: Clock;
  readonly random: () => number;
  readonly fork: (program: Program, index: number) => Child;
  /** Called when all processes have called `process.send("ready")`. */
  readonly onReady: () => void;
  readonly report: (line: string) => void;
  readonly exit: (code: number) => void;
}

interface Member {
  readonly child: Child;
  readonly program: Program;
  readonly startedMs: number;
  hasReported: boolean;
  isListening: boolean;
  isAskedToStop: boolean;
  exitCode?: number;
}

/** One index of the set, with its latest process. */
interface Slot {
  member: Member;
  readonly restarts: RestartPolicy;
  /** Present while the slot waits to restart. */
  restartTimer?: Timer | undefined;
}

/**
 * The first replacement must survive this long after it starts to serve. So must a replacement that
 * gives no sign of serving.
 */
const probationMs = 1_000;
/**
 * Time between a process's last new connection and its stop signal. It lets the process accept the
 * connections in flight, and finish short requests even if it has no signal handler.
 */
const drainMs = 1_000;

export class ProcessSet {
  readonly #dependencies: ProcessSetDependencies;
  readonly #slots: Slot[] = [];
  /** All live processes, including replacements and retired ones, which are in no slot. */
  readonly #living = new Set<Member>();
  readonly #changed = new Wakeup();
  readonly #reloads = new SerialQueue();
  #wanted: Program;
  #isStopping = false;
  /** Exit code of the first process that failed and was not restarted. */
  #exitCode = 0;

  constructor(program: Program, dependencies: ProcessSetDependencies) {
    this.#wanted = program;
    this.#dependencies = dependencies;
    for (let index = 0; index < program.rules.processes; index++) {
      this.#fill(index, this.#start(program, index));
    }
  }

  /** Forwards a signal to all processes. A signal that stops the worker also disables restarts. */
  signal(signal: NodeJS.Signals): void {
    const stopSignals = [this.#wanted, ...this.#slots.map(({ member }) => member.program)].map(
      ({ rules }) => rules.stop.signal,
    );
    if (!["SIGTERM", "SIGINT", ...stopSignals].includes(signal)) {
      for (const { child } of this.#living) child.process.kill(signal);
      return;
    }
    this.#isStopping = true;
    this.#changed.wake();
    // On Windows, the Ctrl-C that caused this call has reached the children too.
    for (const member of this.#living) askToStop(member, platform.hasSignals ? signal : undefined);
  }

  /**
   * Replaces the processes that run another generation. Resolves to the reason if it fails, or if a
   * later call supersedes it.
   */
  reload(program: Program): Promise<string | undefined> {
    this.#wanted = program;
    return this.#reloads.run(async () => {
      const { processes } = program.rules;
      let isFirst = true;
      for (let index = 0; index < processes; index++) {
        if (this.#slots[index]?.member.program.generation === program.generation) continue;
        const problem = await this.#replace(index, program, isFirst);
        if (problem !== undefined) return `the new process ${index} ${problem}`;
        isFirst = false;
      }
      await Promise.all(this.#slots.splice(processes).map((slot) => this.#vacate(slot)));
      this.#checkReady();
      return undefined;
    });
  }

  async #replace(index: number, program: Program, isFirst: boolean): Promise<string | undefined> {
    const isCancelled = () => this.#isStopping || this.#wanted !== program;
    const cancelled = "is no longer needed";
    if (isCancelled()) return cancelled;
    // The replacement serves when it has done what its predecessor did.
    const model = (this.#slots[index] ?? this.#slots.at(-1))?.member;
    const { waitsForReady, startTimeoutMs } = program.rules;
    const mustReport = waitsForReady && model?.hasReported === true;
    const mustListen = model?.isListening === true;
    const member = this.#start(program, index);
    const isOver = () => member.exitCode !== undefined || isCancelled();
    const lacksPort = () => mustListen && !member.isListening;
    const isServing = () => !lacksPort() && (member.hasReported || !mustReport);
    await this.#waitUntil(() => isOver() || isServing(), startTimeoutMs);
    if (isServing() && (isFirst || !(mustListen || mustReport))) {
      await this.#waitUntil(isOver, probationMs);
    }
    if (member.exitCode !== undefined) return `exited with code ${member.exitCode}`;
    if (isCancelled() || !isServing()) {
      const missed = lacksPort() ? "listen on a port" : "report readiness";
      await this.#retire(member);
      return isCancelled() ? cancelled : `did not ${missed} within ${describeMs(startTimeoutMs)}`;
    }
    const old = this.#slots[index];
    this.#fill(index, member);
    if (old) await this.#vacate(old);
    return undefined;
  }

  #fill(index: number, member: Member): void {
    const restarts = new RestartPolicy(member.program.rules.restart, this.#dependencies.random);
    this.#slots[index] = { member, restarts };
  }

  #vacate({ member, restartTimer }: Slot): Promise<void> {
    restartTimer?.cancel();
    return this.#retire(member);
  }

  /** Drains and stops a process that is in no slot. Resolves when it has exited. */
  async #retire(member: Member): Promise<void> {
    const { signal, timeoutMs } = member.program.rules.stop;
    const hasExited = () => member.exitCode !== undefined;
    if (member.isListening && !hasExited()) {
      member.child.withdraw();
      await this.#waitUntil(hasExited, drainMs);
    }
    if (!hasExited() && !member.isAskedToStop) askToStop(member, signal);
    await this.#waitUntil(hasExited, timeoutMs);
    if (!hasExited()) {
      const { process } = member.child;
      this.#dependencies.report(`killing pid ${process.pid}, which has outlived stop.timeoutMs`);
      process.kill("SIGKILL");
    }
    while (!hasExited()) await this.#changed.wait();
  }

  async #waitUntil(isMet: () => boolean, timeoutMs: number): Promise<void> {
    const { clock } = this.#dependencies;
    const deadlineMs = clock.now() + timeoutMs;
    while (!isMet() && clock.now() < deadlineMs) {
      await this.#changed.waitAtMost(clock, deadlineMs - clock.now());
    }
  }

  #start(program: Program, index: number): Member {
    const { clock, fork, report } = this.#dependencies;
    const child = fork(program, index);
    const flags = { hasReported: false, isListening: false, isAskedToStop: false };
    const member: Member = { child, program, startedMs: clock.now(), ...flags };
    this.#living.add(member);
    child.onListening(() => {
      member.isListening = true;
      this.#changed.wake();
    });
    child.process.on("message", (message) => {
      if (message !== "ready") return;
      member.hasReported = true;
      this.#changed.wake();
      this.#checkReady();
    });
    child.process.on("exit", (code, signal) => {
      this.#onExit(member, code ?? 128 + constants.signals[signal ?? "SIGKILL"]);
    });
    child.process.on("error", (error) => {
      // Only spawn errors matter. Other errors come from sending to a process that has just exited.
      if (child.process.pid !== undefined) return;
      report(`cannot start process ${index}: ${error.message}`);
      this.#onExit(member, 127);
    });
    return member;
  }

  #checkReady(): void {
    if (this.#slots.every(({ member }) => member.hasReported)) this.#dependencies.onReady();
  }

  #onExit(member: Member, code: number): void {
    if (!this.#living.delete(member)) return;
    member.exitCode = code;
    this.#changed.wake();
    const { clock, report, exit } = this.#dependencies;
    const { program, startedMs } = member;
    const { policy } = program.rules;
    const index = this.#slots.findIndex((slot) => slot.member === member);
    const slot = this.#slots[index];
    const isWanted = policy === "always" || (policy === "on-failure" && code !== 0);
    if (!slot || this.#living.size === 0 || this.#isStopping || !isWanted) {
      if (slot) this.#exitCode ||= code;
      const isWaiting = this.#slots.some(({ restartTimer }) => restartTimer);
      if (this.#living.size === 0) exit(this.#exitCode || Number(isWaiting));
      return;
    }
    const delayMs = slot.restarts.next(clock.now(), clock.now() - startedMs);
    const next = delayMs === undefined ? "restart limit reached" : "restarting";
    report(`process ${index} exited with code ${code}; ${next}`);
    if (delayMs === undefined) return exit(code || 1);
    slot.restartTimer = clock.setTimer(delayMs, () => {
      slot.restartTimer = undefined;
      if (!this.#isStopping) slot.member = this.#start(program, index);
    });
  }
}

function askToStop(member: Member, signal: NodeJS.Signals | undefined): void {
  const { process } = member.child;
  const { message } = member.program.rules.stop;
  member.isAskedToStop = true;
  if (message !== undefined && process.connected) process.send(message);
  else if (signal !== undefined) process.kill(platform.hasSignals ? signal : "SIGKILL");
}
