// Runs a module in several threads of one process, which appear to the agent as one instance. A
// thread that exits or hangs is restarted individually. If the last running thread fails, the
// process exits and the agent's restart policy applies.

import { MessageChannel, Worker as NodeThread } from "node:worker_threads";
import { installation } from "../../io/installation.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { describeMs } from "../shared/model/describe.ts";
import { RestartPolicy } from "../shared/model/restart-policy.ts";
import type {
  AgentMessage,
  ThreadRules,
  WorkerMessage,
} from "../shared/protocols/worker-messages.ts";
import type { AgentLink } from "./agent-link.ts";
import { type ThreadData, type ThreadMessage, threadDataKey } from "./thread-link.ts";

export interface ThreadSetOptions extends ThreadRules {
  /** Absolute path of the module. */
  readonly module: string;
  readonly arguments: readonly string[];
}

export interface ThreadSetDependencies {
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  readonly link: AgentLink | undefined;
  /** Writes one line to the instance's log. */
  readonly report: (line: string) => void;
  /** Exits the process, after all threads have finished or after a failure. */
  readonly exit: (code: number) => void;
}

interface ThreadSlot {
  readonly index: number;
  readonly policy: RestartPolicy;
  thread: NodeThread | undefined;
  send: (message: AgentMessage) => void;
  startedMs: number;
  listens: boolean;
  isReady: boolean;
  progress: number;
  heartbeatMs: number | undefined;
  outcome: "succeeded" | "failed" | undefined;
}

const heartbeatCheckMs = 2_000;
const heartbeatTimeoutMs = 30_000;

export class ThreadSet {
  readonly #options: ThreadSetOptions;
  readonly #dependencies: ThreadSetDependencies;
  readonly #slots: readonly ThreadSlot[];
  #restarts = 0;
  #isStopping = false;
  #heartbeats: Timer | undefined;
  #lastCheckMs = 0;

  constructor(options: ThreadSetOptions, dependencies: ThreadSetDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#slots = Array.from({ length: options.threadCount }, (_, index) => ({
      index,
      policy: new RestartPolicy(options.restart, dependencies.random),
      thread: undefined,
      send: () => undefined,
      startedMs: 0,
      listens: false,
      isReady: false,
      progress: 0,
      heartbeatMs: undefined,
      outcome: undefined,
    }));
    dependencies.link?.listen((message) => {
      if (message.type === "stopping") this.stop(message.graceMs);
      else for (const slot of this.#slots) slot.send(message);
    });
    for (const slot of this.#slots) this.#start(slot);
  }

  /**
   * Notifies the threads that listen for a stop, and terminates the others. The process exits when
   * none is left. A later call updates the grace period.
   */
  stop(graceMs: number): void {
    this.#isStopping = true;
    for (const slot of this.#slots) {
      if (slot.listens) slot.send({ type: "stopping", graceMs });
      else void slot.thread?.terminate();
    }
    this.#exitWhenDone();
  }

  #start(slot: ThreadSlot): void {
    if (this.#isStopping) return;
    const { module, threadCount: count, arguments: argv } = this.#options;
    const { port1, port2 } = new MessageChannel();
    const data: ThreadData = { index: slot.index, count, module, port: port2 };
    const workerData = { [threadDataKey]: data };
    const thread = new NodeThread(installation.threadEntry("scheduler/worker/thread-entry"), {
      argv: [...argv],
      workerData,
      transferList: [port2],
    });
    const startedMs = this.#dependencies.clock.now();
    Object.assign(slot, { thread, startedMs, listens: false, heartbeatMs: undefined });
    slot.send = (message) => port1.postMessage(message);
    port1.on("message", (message: ThreadMessage) => this.#receive(slot, message));
    port1.unref();
    let failure: string | undefined;
    thread.on("error", (error: unknown) => {
      failure = error instanceof Error ? (error.stack ?? error.message) : String(error);
    });
    thread.on("exit", (code) => {
      port1.close();
      slot.thread = undefined;
      this.#afterEnd(slot, code, failure);
    });
  }

  #afterEnd(slot: ThreadSlot, code: number, failure: string | undefined): void {
    const { clock, report } = this.#dependencies;
    if (failure !== undefined) report(failure);
    if (this.#isStopping) return this.#exitWhenDone();
    const { policy } = this.#options;
    const succeeded = code === 0 && failure === undefined;
    if (policy === "never" || (succeeded && policy === "on-failure")) {
      slot.outcome = succeeded ? "succeeded" : "failed";
      return this.#exitWhenDone();
    }
    const how = `thread ${slot.index} exited with code ${code}`;
    // Exit, because the agent would consider a process without threads healthy. If a thread has
    // already finished its part of a job, stay alive so that the part is not repeated.
    if (!succeeded && this.#slots.every(({ thread, outcome }) => !thread && !outcome)) {
      report(`${how}; exiting, because no other thread is running`);
      return this.#dependencies.exit(1);
    }
    const delayMs = slot.policy.next(clock.now(), clock.now() - slot.startedMs);
    if (delayMs === undefined) {
      report(`${how}; exiting, because the restart limit is reached`);
      return this.#dependencies.exit(1);
    }
    this.#restarts++;
    const times = `thread restart ${this.#restarts}`;
    report(`${how}; restarting in ${describeMs(delayMs)} (${times})`);
    this.#dependencies.link?.send({ type: "progress", text: `${how} (${times})` });
    clock.setTimer(delayMs, () => this.#start(slot));
  }

  #exitWhenDone(): void {
    if (this.#slots.some(({ thread }) => thread !== undefined)) return;
    if (this.#isStopping) return this.#dependencies.exit(0);
    if (this.#slots.some(({ outcome }) => outcome === undefined)) return;
    const hasFailed = this.#slots.some(({ outcome }) => outcome === "failed");
    this.#dependencies.exit(hasFailed ? 1 : 0);
  }

  #receive(slot: ThreadSlot, message: ThreadMessage): void {
    switch (message.type) {
      case "listens":
        slot.listens = true;
        break;
      case "ready":
        slot.isReady = true;
        if (this.#slots.every(({ isReady }) => isReady)) this.#send(message);
        break;
      case "heartbeat":
        slot.heartbeatMs = this.#dependencies.clock.now();
        if (this.#heartbeats === undefined) this.#checkHeartbeats();
        break;
      case "progress": {
        slot.progress = message.value ?? slot.progress;
        const sum = this.#slots.reduce((total, { progress }) => total + progress, 0);
        this.#send({ ...message, value: sum / this.#slots.length });
      }
    }
  }

  /**
   * Terminates threads that have stopped sending heartbeats, and sends the runner's own heartbeat
   * to the agent.
   */
  #checkHeartbeats(): void {
    const { clock, report } = this.#dependencies;
    const nowMs = clock.now();
    // If the whole process was paused, restart the threads' timeouts.
    const wasPaused = this.#lastCheckMs > 0 && nowMs - this.#lastCheckMs > 2 * heartbeatCheckMs;
    this.#lastCheckMs = nowMs;
    for (const slot of this.#slots) {
      if (slot.heartbeatMs === undefined) continue;
      if (wasPaused) slot.heartbeatMs = nowMs;
      else if (nowMs - slot.heartbeatMs > heartbeatTimeoutMs) {
        slot.heartbeatMs = undefined;
        report(`thread ${slot.index} is hung: no heartbeat for ${describeMs(heartbeatTimeoutMs)}`);
        void slot.thread?.terminate();
      }
    }
    this.#send({ type: "heartbeat" });
    this.#heartbeats = clock.setTimer(heartbeatCheckMs, () => this.#checkHeartbeats(), {
      unref: true,
    });
  }

  #send(message: WorkerMessage): void {
    this.#dependencies.link?.send(message);
  }
}
