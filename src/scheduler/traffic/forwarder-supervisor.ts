// The agent's side of the forwarder. It adopts a running forwarder, starts one whenever there are
// routes but no forwarder, and keeps its routes current. A restarted agent sends nothing until it
// has read the routes from the store.

import { join } from "node:path";
import { AutoResetEvent } from "../../base/async/wakeup.ts";
import { errorText } from "../../base/error-text.ts";
import { installation } from "../../io/installation.ts";
import type { Processes, ProcessIdentity } from "../../io/process/processes.ts";
import { delay } from "../../io/time/delay.ts";
import type { Addresses, AddressTableDependencies, Route } from "./address-table.ts";
import type { ForwarderOptions } from "./forwarder.ts";
import { type ForwarderLink, forwarderLink, mergeRoutes } from "./forwarder-link.ts";

export interface ForwarderSupervisorDependencies extends AddressTableDependencies {
  readonly processes: Processes;
  /** Creates the socket's directory if it is missing. */
  readonly ensureFolder: () => Promise<void>;
}

const pollMs = 20;
const retryMs = 1_000;
const startTimeoutMs = 30_000;
const exitTimeoutMs = 5_000;

export class ForwarderSupervisor implements Addresses {
  readonly #options: ForwarderOptions;
  readonly #dependencies: ForwarderSupervisorDependencies;
  readonly #routes = new Map<string, Route>();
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
    const timer = this.#dependencies.clock.setTimer(exitTimeoutMs, link.close);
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
    const { onReport } = this.#dependencies;
    this.#link = await this.#connect();
    if (!this.#link && this.#routes.size > 0) this.#link = await this.#start();
    const { agent, machine } = this.#options;
    this.#link?.send({ agent, machine, routes: [...this.#routes.values()] });
    void this.#link?.closed.then(() => {
      this.#link = undefined;
      for (const { worker } of this.#routes.values()) onReport(worker, undefined);
      this.#wakeup.set();
    });
  }

  async #connect(): Promise<ForwarderLink | undefined> {
    const { network, log, onReport } = this.#dependencies;
    const connection = await network.connect({ path: this.#options.socket }).catch(() => undefined);
    if (!connection) return undefined;
    return forwarderLink(connection, ({ listener, line }) => {
      if (listener) onReport(listener.worker, listener.report);
      if (line) log[line.level](line.msg);
    });
  }

  async #start(): Promise<ForwarderLink> {
    const { processes, clock, ensureFolder } = this.#dependencies;
    await ensureFolder();
    const outputPath = join(this.#options.dataFolder, "forwarder.log");
    const child = await processes.spawn({
      command: [...installation.commandOf("agent/forwarder-process")],
      // Do not pass on the agent's environment, which may contain passwords.
      environment: {
        PATH: process.env.PATH ?? "",
        PORTAL_FORWARDER: JSON.stringify(this.#options),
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
