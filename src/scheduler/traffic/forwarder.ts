// The forwarder serves an agent's stable addresses in a separate process, so that connections
// survive a restart of the agent. It has no access to the store, and gets its routes from the agent.
//
// Without an agent, the routes become stale. The forwarder then exits when the guard stops the
// workers. It exits at once if another agent on this machine can take the addresses over.

import { join } from "node:path";
import { AutoResetEvent } from "../../base/async/wakeup.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { errorText } from "../../base/error-text.ts";
import { createLogger } from "../../base/log/logger.ts";
import { restrictToOwner } from "../../io/disk/directory-access.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import {
  type Connection,
  inheritedSocket,
  systemNetwork as network,
} from "../../io/net/network.ts";
import { platform } from "../../io/platform/platform.ts";
import { systemProcesses } from "../../io/process/processes.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { uptimeMs } from "../../io/time/suspend-aware-clock.ts";
import { deadlineFileName, parseDeadline, parseIdentity } from "../agent/deadline.ts";
import { CaddyAdmin } from "../front-door/caddy-admin.ts";
import { ownAdminSocket } from "../front-door/front-door-options.ts";
import type { ListenerRecord } from "../model/endpoint-records.ts";
import { AddressTable, type Route } from "./address-table.ts";
import { HandoverNetwork, mergeReports, predecessorFd } from "./forwarder-handover.ts";
import {
  type ForwarderLink,
  type ForwarderOptions,
  type ForwarderProgram,
  forwarderFileName,
  forwarderLink,
  mergeRoutes,
} from "./forwarder-link.ts";

const pollMs = 500;
const firstRoutesTimeoutMs = 10_000;
const successorTimeoutMs = 30_000;
/** How long a successor that is serving may take to open all its listeners. */
const settleMs = 2_000;
/** Windows has named pipes instead, which a successor cannot take over. */
const hasSocketFiles = platform.pipePrefix === undefined;

export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #network: HandoverNetwork;
  readonly #table: AddressTable;
  readonly #routes = new Map<string, Route>();
  readonly #reports = new Map<string, ListenerRecord>();
  readonly #predecessorReports = new Map<string, ListenerRecord>();
  readonly #wakeup = new AutoResetEvent(clock);
  readonly #log = createLogger({
    level: "info",
    format: "json",
    write: (line) => this.#agent?.send({ line: JSON.parse(line) }),
    now: () => clock.wallNow(),
  });
  #agent: ForwarderLink | undefined;
  #predecessor: ForwarderLink | undefined;
  #successor: ForwarderLink | undefined;
  #retiredAtMs: number | undefined;
  #mustExit = false;

  constructor(options: ForwarderOptions) {
    this.#options = options;
    this.#network = new HandoverNetwork(options.inherited);
    this.#table = new AddressTable(options.machine, {
      network: this.#network,
      clock,
      log: this.#log,
      onReport: (worker, report) => this.#report(this.#reports, worker, report),
      siteSocket: options.siteSocket,
    });
  }

  /** Resolves when the process should exit. */
  async run(): Promise<void> {
    const { socket, siteSocket, inherited } = this.#options;
    if (inherited) await this.#followPredecessor();
    await this.#recordIdentity();
    // The rename is atomic, so that an agent never finds the path empty and starts a second forwarder.
    const path = hasSocketFiles ? `${socket.slice(0, -1)}~` : socket;
    if (hasSocketFiles) await systemDisk.remove(path);
    const listener = await network.listen({ path, exclusive: true }, (agent) =>
      this.#accept(agent),
    );
    if (hasSocketFiles) {
      await restrictToOwner(path);
      await systemDisk.rename(path, socket);
    }
    this.#predecessor?.send({ isServing: true });
    await this.#wakeup.wait(firstRoutesTimeoutMs);
    while (!this.#mustExit && (await this.#isNeeded())) await this.#wakeup.wait(pollMs);
    this.#mustExit = true;
    for (const link of [this.#predecessor, this.#successor]) link?.close();
    if (!this.#successor && !(await this.#isReplaced())) {
      if (hasSocketFiles) await systemDisk.remove(socket);
      await listener.close();
      // Without an agent, nothing else would stop the Caddy that it started.
      if (siteSocket && !this.#agent) await new CaddyAdmin(ownAdminSocket(siteSocket)).stop();
    }
    await this.#table.close();
  }

  async #isNeeded(): Promise<boolean> {
    if (this.#retiredAtMs !== undefined) {
      const isBusy = this.#table.shedConnections() > 0 || this.#predecessor !== undefined;
      return isBusy || clock.now() < this.#retiredAtMs + settleMs;
    }
    if (this.#table.isUnused) return false;
    if (this.#agent || this.#successor) return true;
    const mayServe =
      !(await this.#isReplaced()) && (await mayServeAlone(this.#options, this.#routes));
    // An agent may have connected while the files were being read.
    return mayServe || this.#agent !== undefined;
  }

  #accept(connection: Connection): void {
    const own = this.#options;
    const link = forwarderLink(connection.handOver(Buffer.alloc(0)), (message) => {
      const { agent = own.agent, machine = own.machine, routes, program } = message;
      if (this.#retiredAtMs !== undefined) return link.close();
      if (message.isPing) return link.send({});
      this.#mustExit ||= message.mustExit || agent !== own.agent || machine !== own.machine;
      this.#wakeup.set();
      if (this.#mustExit || !routes) return;
      const changes = [...routes];
      if (this.#agent !== link) {
        this.#agent?.close();
        this.#agent = link;
        for (const { id } of routes) this.#routes.delete(id);
        for (const route of this.#routes.values()) changes.push({ ...route, record: undefined });
      }
      this.#update(changes, this.#predecessor, this.#successor);
      if (program && program.options.stamp !== own.stamp) void this.#handOver(program);
    });
    void link.closed.then(() => {
      if (this.#agent === link) this.#agent = undefined;
      this.#wakeup.set();
    });
  }

  /** Applies changes of routes, and passes them on to other forwarders. */
  #update(routes: readonly Route[], ...others: (ForwarderLink | undefined)[]): void {
    for (const link of others) link?.send({ routes });
    mergeRoutes(this.#routes, routes);
    this.#table.update(routes);
  }

  #report(source: Map<string, ListenerRecord>, worker: string, record?: ListenerRecord): void {
    if (record) source.set(worker, record);
    else source.delete(worker);
    const report = mergeReports(this.#reports.get(worker), this.#predecessorReports.get(worker));
    // From the start of a handover, only the successor knows about all connections.
    (this.#successor ?? this.#agent)?.send({ listener: { worker, report } });
  }

  /** Resolves when the predecessor has sent its routes, or has exited. */
  async #followPredecessor(): Promise<void> {
    const reports = this.#predecessorReports;
    this.#predecessor = forwarderLink(inheritedSocket(predecessorFd), ({ routes, listener }) => {
      if (listener) this.#report(reports, listener.worker, listener.report);
      if (routes && !this.#agent) this.#update(routes);
      first.resolve();
    });
    const first = withResolvers();
    void this.#predecessor.closed.then(() => {
      this.#predecessor = undefined;
      for (const worker of reports.keys()) this.#report(reports, worker);
      first.resolve();
    });
    await first.promise;
    clock.setTimer(settleMs, () => this.#network.closeUnclaimed());
  }

  /** See forwarder-handover.ts. After a failure, the next agent's connection tries again. */
  async #handOver(program: ForwarderProgram): Promise<void> {
    if (this.#successor || !hasSocketFiles) return;
    this.#log.info("replacing the forwarder, because its program or settings have changed");
    try {
      const { stream, abandon } = this.#network.startSuccessor(program);
      const link = forwarderLink(stream, ({ routes, isServing }) => {
        if (routes) this.#update(routes, this.#predecessor);
        if (!isServing) return;
        timer.cancel();
        this.#retiredAtMs = clock.now();
        this.#network.closeListeners();
        this.#agent?.close();
      });
      const timer = clock.setTimer(successorTimeoutMs, link.close);
      this.#successor = link;
      this.#update([...this.#routes.values()], link);
      await link.closed;
      // A retired forwarder gets no routes without its successor.
      if (this.#retiredAtMs !== undefined) this.#mustExit = true;
      else abandon();
      if (this.#mustExit) return;
      await this.#recordIdentity();
      this.#successor = undefined;
      this.#update([...this.#routes.values()]);
      throw new Error("its successor did not start. See forwarder.log in the data directory");
    } catch (error) {
      this.#log.warn(`cannot replace the forwarder, which keeps serving: ${errorText(error)}`);
    }
  }

  async #recordIdentity(): Promise<void> {
    const { pid } = process;
    const text = JSON.stringify({ pid, startTime: await systemProcesses().startTimeOf(pid) });
    const path = join(this.#options.dataFolder, forwarderFileName);
    // A full disk must not take the sites down.
    await writeTextFile(systemDisk, path, text)
      .catch(() => systemDisk.remove(path))
      .catch(() => undefined);
  }

  async #isReplaced(): Promise<boolean> {
    const path = join(this.#options.dataFolder, forwarderFileName);
    const owner = parseIdentity(await readTextFile(systemDisk, path).catch(() => undefined));
    return owner !== undefined && owner.pid !== process.pid;
  }
}

async function mayServeAlone(options: ForwarderOptions, routes: ReadonlyMap<string, Route>) {
  for (const { agent, record } of routes.values()) {
    if (agent !== options.agent && record?.machine === options.machine) return false;
  }
  const path = join(options.dataFolder, deadlineFileName);
  // An unreadable or half-written file is read again at the next poll.
  const text = await readTextFile(systemDisk, path).catch(() => "");
  const deadline = parseDeadline(text);
  return deadline ? uptimeMs() < deadline.stopAtMs : text !== undefined;
}
