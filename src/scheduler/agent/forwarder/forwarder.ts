// The forwarder serves an agent's stable addresses in a separate process, so that connections
// survive a restart of the agent. It has no access to the store, and gets its routes from the agent.
//
// Without an agent, the routes become stale. The guard then stops the forwarder together with the
// workers. It exits at once if another agent on this machine can take the addresses over.
//
// Under a root agent, the forwarder starts as root, because its program and the data directory may
// be out of other users' reach. It binds its two Unix sockets, and gives up root before it opens a
// port or reads a visitor's first byte. It then owns no file.

import { join } from "node:path";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { errorText } from "../../../base/error-text.ts";
import { createLogger } from "../../../base/log/logger.ts";
import { isForbidden } from "../../../io/disk/directory-access.ts";
import { systemDisk } from "../../../io/disk/disk.ts";
import { type Connection, inheritedSocket } from "../../../io/net/network.ts";
import { dropRoot } from "../../../io/process/drop-root.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import type { ListenerRecord } from "../../shared/model/endpoint-records.ts";
import type { RequestReport } from "../../shared/model/request-reports.ts";
import { deadlineFileName } from "../lease/deadline.ts";
import { AddressTable, type Route } from "./address-table.ts";
import {
  HandoverNetwork,
  hasSocketFiles,
  mergeReports,
  predecessorFd,
} from "./forwarder-handover.ts";
import {
  type ForwarderLink,
  type ForwarderOptions,
  type ForwarderProgram,
  forwarderLink,
  mergeRoutes,
} from "./forwarder-link.ts";

const pollMs = 500;
const firstRoutesTimeoutMs = 10_000;
const successorTimeoutMs = 30_000;
/** How long a successor that is serving may take to open all its listeners. */
const settleMs = 2_000;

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
  #isServing = false;
  #mustExit = false;

  constructor(options: ForwarderOptions) {
    this.#options = options;
    this.#network = new HandoverNetwork(options.inherited);
    this.#table = new AddressTable(options.machine, {
      network: this.#network,
      clock,
      log: this.#log,
      onReport: (worker, report) => this.#report(this.#reports, worker, report),
      onRequests: (requests) => this.#sendRequests(requests),
      siteSocket: options.siteSocket,
    });
  }

  /** Resolves when the process should exit. */
  async run(): Promise<void> {
    const { socket: path, inherited, user, dataFolder } = this.#options;
    if (inherited) await this.#followPredecessor();
    await this.#network.listen({ path, exclusive: true }, (agent) => this.#accept(agent));
    // Without routes, the forwarder would refuse the requests that are waiting in Caddy.
    if (!inherited) await this.#wakeup.wait(firstRoutesTimeoutMs);
    await this.#table.listenForDomains();
    if (user !== undefined) dropRoot(user, dataFolder, this.#log);
    this.#isServing = true;
    this.#table.update([...this.#routes.values()]);
    this.#predecessor?.send({ isServing: true });
    clock.setTimer(settleMs, () => this.#network.closeUnclaimed());
    if (inherited && !this.#agent) await this.#wakeup.wait(firstRoutesTimeoutMs);
    while (!this.#mustExit && (await this.#isNeeded())) await this.#wakeup.wait(pollMs);
    this.#mustExit = true;
    for (const link of [this.#predecessor, this.#successor]) link?.close();
    this.#network.closeListeners();
    await this.#table.close();
    this.#table.reportRequests();
  }

  /** Makes `run` finish the requests in flight and resolve. */
  stop(): void {
    this.#mustExit = true;
    this.#wakeup.set();
  }

  async #isNeeded(): Promise<boolean> {
    if (this.#retiredAtMs !== undefined) {
      this.#table.reportRequests();
      const isBusy = this.#table.shedConnections() > 0 || this.#predecessor !== undefined;
      return isBusy || clock.now() < this.#retiredAtMs + settleMs;
    }
    if (this.#table.isUnused) return false;
    if (this.#agent || this.#successor) return true;
    // An agent may connect while the file is being checked.
    return (await this.#mayServeAlone()) || this.#agent !== undefined;
  }

  #accept(connection: Connection): void {
    const own = this.#options;
    const link = forwarderLink(connection.handOver(Buffer.alloc(0)), (message) => {
      const { agent = own.agent, machine = own.machine, routes, program } = message;
      if (this.#retiredAtMs !== undefined) return link.close();
      if (message.isPing) {
        // Reports wait for a ping, so that they do not pile up in the link of a hung agent.
        this.#table.reportRequests();
        return link.send({});
      }
      this.#mustExit ||= message.mustExit || agent !== own.agent || machine !== own.machine;
      this.#wakeup.set();
      if (this.#mustExit || !routes) return;
      const changes = [...routes];
      if (this.#agent !== link) {
        this.#agent?.close();
        this.#agent = link;
        if (own.inherited) link.send({ pid: process.pid });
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
    if (this.#isServing) this.#table.update(routes);
  }

  #report(source: Map<string, ListenerRecord>, worker: string, record?: ListenerRecord): void {
    if (record) source.set(worker, record);
    else source.delete(worker);
    const report = mergeReports(this.#reports.get(worker), this.#predecessorReports.get(worker));
    // From the start of a handover, only the successor knows about all connections.
    (this.#successor ?? this.#agent)?.send({ listener: { worker, report } });
  }

  /** A retired forwarder reaches the agent through its successor. */
  #sendRequests(requests: RequestReport): void {
    (this.#retiredAtMs === undefined ? this.#agent : this.#successor)?.send({ requests });
  }

  /** Resolves when the predecessor has sent its routes, or has exited. */
  async #followPredecessor(): Promise<void> {
    const reports = this.#predecessorReports;
    this.#predecessor = forwarderLink(inheritedSocket(predecessorFd), (message) => {
      const { routes, listener, requests } = message;
      if (requests) this.#sendRequests(requests);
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
  }

  /** See forwarder-handover.ts. After a failure, the next agent's connection tries again. */
  async #handOver(program: ForwarderProgram): Promise<void> {
    if (this.#successor || !hasSocketFiles) return;
    this.#log.info("replacing the forwarder, because its program or settings have changed");
    // Only the agent can start a program that is out of this user's reach, such as one in /root.
    if (program.command.some(isForbidden)) return this.stop();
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
      this.#successor = undefined;
      this.#update([...this.#routes.values()]);
      throw new Error("its successor did not start. See forwarder.log in the data directory");
    } catch (error) {
      this.#log.warn(`cannot replace the forwarder, which keeps serving: ${errorText(error)}`);
    }
  }

  async #mayServeAlone(): Promise<boolean> {
    const own = this.#options;
    for (const { agent, record } of this.#routes.values()) {
      if (agent !== own.agent && record?.machine === own.machine) return false;
    }
    // Without a deadline, there is no guard that would stop this process.
    const folder = own.user === undefined ? own.dataFolder : ".";
    return systemDisk.exists(join(folder, deadlineFileName)).catch(() => true);
  }
}
