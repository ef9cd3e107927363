// The agent's side of the forwarder. It adopts a running forwarder, starts one whenever there are
// routes but no forwarder, and keeps its routes current. A restarted agent sends nothing until it
// has read the routes from the store. A forwarder that stops responding is killed.

import { join } from "node:path";
import { repeat } from "../../base/async/repeat.ts";
import { AutoResetEvent } from "../../base/async/wakeup.ts";
import { errorText } from "../../base/error-text.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { readTextFile } from "../../io/disk/text-file.ts";
import { installation } from "../../io/installation.ts";
import type { Processes, ProcessIdentity } from "../../io/process/processes.ts";
import { programStamp } from "../../io/process/program-stamp.ts";
import { delay } from "../../io/time/delay.ts";
import { parseIdentity } from "../agent/deadline.ts";
import type { Addresses, AddressTableDependencies, OnReport, Route } from "./address-table.ts";
import {
  type ForwarderLink,
  type ForwarderOptions,
  type ForwarderProgram,
  forwarderFileName,
  forwarderLink,
  mergeRoutes,
} from "./forwarder-link.ts";

export interface ForwarderSupervisorDependencies extends AddressTableDependencies {
  readonly processes: Processes;
  /** Creates the socket's directory if it is missing. */
  readonly ensureFolder: () => Promise<void>;
}

const pollMs = 20;
const retryMs = 1_000;
const startTimeoutMs = 30_000;
const exitTimeoutMs = 5_000;
const pingMs = 1_000;
/** Pings are counted instead of timed, so that a pause of the agent does not look like a hang. */
const maxUnansweredPings = 10;

export class ForwarderSupervisor implements Addresses {
  readonly #options: ForwarderOptions;
  readonly #dependencies: ForwarderSupervisorDependencies;
  readonly #routes = new Map<string, Route>();
  /** The workers that have a listener report. */
  readonly #reported = new Set<string>();
  readonly #closed = new AbortController();
  readonly #wakeup: AutoResetEvent;
  #running: Promise<void> | undefined;
  #link: ForwarderLink | undefined;

  constructor(options: ForwarderOptions, dependencies: ForwarderSupervisorDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#closed.signal);
  }

  update(routes: readonly Route[]): void {
    mergeRoutes(this.#routes, routes);
    this.#link?.send({ routes });
    this.#running ??= this.#run();
    this.#wakeup.set();
  }

  async close(keepsServing: boolean): Promise<void> {
    this.#closed.abort();
    await this.#running;
    const link = this.#link ?? (await this.#connect());
    if (!link || keepsServing) return link?.close();
    link.send({ mustExit: true });
    const timer = this.#dependencies.clock.setTimer(exitTimeoutMs, () => void this.#kill(link));
    await link.closed;
    timer.cancel();
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { signal } = this.#closed;
    let lastReason = "";
    while (!signal.aborted) {
      try {
        if (!this.#link) await this.#attach();
        lastReason = "";
        await this.#wakeup.wait();
      } catch (error) {
        const reason = errorText(error);
        if (reason !== lastReason) log.warn(`cannot start the forwarder, retrying: ${reason}`);
        lastReason = reason;
        await delay(clock, retryMs, signal);
      }
    }
  }

  async #attach(): Promise<void> {
    const program = await this.#program();
    let link = await this.#connect();
    // After a handover, the reports stay until they are replaced, because drains depend on them.
    const served = new Set(link && [...this.#routes.values()].map(({ worker }) => worker));
    for (const worker of this.#reported) if (!served.has(worker)) this.#report(worker, undefined);
    if (!link && this.#routes.size > 0) link = await this.#start(program);
    this.#link = link;
    const { agent, machine } = this.#options;
    link?.send({ agent, machine, program, routes: [...this.#routes.values()] });
    void link?.closed.then(() => {
      this.#link = undefined;
      this.#wakeup.set();
    });
  }

  /** Describes the forwarder that would start now. */
  async #program(): Promise<ForwarderProgram> {
    const command = installation.commandOf("agent/forwarder-process");
    const stamp = JSON.stringify(this.#options) + (await programStamp(command));
    return { command, options: { ...this.#options, stamp } };
  }

  readonly #report: OnReport = (worker, report) => {
    if (report) this.#reported.add(worker);
    else this.#reported.delete(worker);
    this.#dependencies.onReport(worker, report);
  };

  async #connect(): Promise<ForwarderLink | undefined> {
    const { network, clock, log } = this.#dependencies;
    const connection = await network.connect({ path: this.#options.socket }).catch(() => undefined);
    if (!connection) return undefined;
    let unanswered = 0;
    const link = forwarderLink(connection.handOver(Buffer.alloc(0)), ({ listener, line }) => {
      unanswered = 0;
      if (listener) this.#report(listener.worker, listener.report);
      if (line) log[line.level](line.msg);
    });
    const pings = repeat(clock, pingMs, () => {
      if (unanswered++ === maxUnansweredPings) void this.#kill(link);
      else link.send({ isPing: true });
    });
    void link.closed.then(() => pings.cancel());
    return link;
  }

  async #kill(link: ForwarderLink): Promise<void> {
    const { processes, log } = this.#dependencies;
    const path = join(this.#options.dataFolder, forwarderFileName);
    const forwarder = parseIdentity(await readTextFile(systemDisk, path).catch(() => undefined));
    const action = forwarder
      ? `killing pid ${forwarder.pid}`
      : `kill it, because ${path} is missing`;
    log.warn(`the forwarder does not respond: ${action}`);
    if (forwarder) processes.signal(forwarder, "SIGKILL");
    link.close();
  }

  async #start({ command, options }: ForwarderProgram): Promise<ForwarderLink> {
    const { processes, clock, ensureFolder } = this.#dependencies;
    await ensureFolder();
    const outputPath = join(this.#options.dataFolder, "forwarder.log");
    const child = await processes.spawn({
      command,
      // Do not pass on the agent's environment, which may contain passwords.
      environment: {
        PATH: process.env.PATH ?? "",
        PORTAL_FORWARDER: JSON.stringify(options),
      },
      outputPath,
    });
    child.release();
    const { pid, startTime }: ProcessIdentity = child;
    this.#dependencies.log.info(`starting the forwarder (pid ${pid})`);
    const deadlineMs = clock.now() + startTimeoutMs;
    while (clock.now() < deadlineMs && (await processes.startTimeOf(pid)) === startTime) {
      await delay(clock, pollMs);
      const link = await this.#connect();
      if (link) return link;
    }
    processes.signal(child, "SIGKILL");
    throw new Error(`it did not open its socket. See ${outputPath}`);
  }
}
