// The agent's side of the forwarder. It adopts a running forwarder, starts one whenever there are
// routes but no forwarder, and keeps its routes current. A restarted agent sends nothing until it
// has read the routes from the store.
//
// The forwarder parses visitors' traffic, so the agent does not trust it. Its messages are checked,
// it can report only the listeners of workers that it serves, and the agent reads no file that it
// can write.

import { z } from "zod";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import { allowTraversal } from "../../../io/disk/directory-access.ts";
import { installation } from "../../../io/installation.ts";
import { forwarderId } from "../../../io/process/drop-root.ts";
import { programStamp } from "../../../io/process/program-stamp.ts";
import { settlesWithin } from "../../../io/time/delay.ts";
import { listenerRecordSchema } from "../../shared/model/endpoint-records.ts";
import { Companion, type CompanionDependencies } from "../companion/companion.ts";
import type {
  Addresses,
  AddressTableDependencies,
  OnReport,
  Route,
} from "../forwarder/address-table.ts";
import {
  type ForwarderLink,
  type ForwarderOptions,
  type ForwarderProgram,
  forwarderLink,
  mergeRoutes,
} from "../forwarder/forwarder-link.ts";
import { receivedReportSchema } from "../request-log/received-report.ts";

export interface ForwarderSupervisorDependencies
  extends AddressTableDependencies,
    CompanionDependencies {
  /** Creates the socket's directory if it is missing. */
  readonly ensureFolder: () => Promise<void>;
}

const retryMs = 250;
const exitTimeoutMs = 5_000;
const pingMs = 1_000;

const messageSchema = z.object({
  pid: z.number().optional(),
  listener: z.object({ worker: z.string(), report: listenerRecordSchema.optional() }).optional(),
  requests: receivedReportSchema.optional(),
  line: z.object({ level: z.enum(["info", "warn"]), msg: z.string().max(4_096) }).optional(),
});

export class ForwarderSupervisor implements Addresses {
  readonly #options: ForwarderOptions;
  readonly #dependencies: ForwarderSupervisorDependencies;
  readonly #routes = new Map<string, Route>();
  /** The workers that have a listener report. */
  readonly #reported = new Set<string>();
  readonly #closed = new AbortController();
  readonly #wakeup: AutoResetEvent;
  readonly #forwarder: Companion<boolean>;
  #running: Promise<void> | undefined;
  #link: ForwarderLink | undefined;
  #hasAnswered = false;
  #hasSiteSocket = true;
  #isCheckingSocket = false;
  /** The user ID of the forwarder, if that has fewer rights than the agent. */
  readonly #user = process.getuid?.() === 0 ? forwarderId : undefined;

  constructor(options: ForwarderOptions, dependencies: ForwarderSupervisorDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#closed.signal);
    const names = { name: "forwarder", title: "the forwarder", dataFolder: options.dataFolder };
    const calls = { probe: () => this.#probe(), prepare: () => this.#prepare() };
    this.#forwarder = new Companion({ ...names, ...calls }, dependencies);
  }

  update(routes: readonly Route[]): void {
    mergeRoutes(this.#routes, routes);
    this.#link?.send({ routes });
    this.#running ??= this.#run();
    if (!this.#link) this.#wakeup.set();
  }

  async close(keepsServing: boolean): Promise<void> {
    const { clock, disk } = this.#dependencies;
    this.#closed.abort();
    await this.#running;
    if (keepsServing) return this.#link?.close();
    const link = this.#link ?? (await this.#connect().catch(() => undefined));
    link?.send({ mustExit: true });
    if (link && !(await settlesWithin(clock, exitTimeoutMs, link.closed)))
      await this.#forwarder.kill().finally(link.close);
    const { socket, siteSocket = socket } = this.#options;
    await Promise.allSettled([socket, siteSocket].map((path) => disk.remove(path)));
  }

  async #run(): Promise<void> {
    let lastReason = "";
    while (!this.#closed.signal.aborted) {
      const isWanted = this.#link !== undefined || this.#routes.size > 0;
      try {
        await (isWanted ? this.#forwarder.ensure() : this.#probe());
        lastReason = "";
      } catch (error) {
        // A ping that is only late is not worth a warning.
        const reason = this.#link ? "" : errorText(error);
        if (reason && reason !== lastReason)
          this.#dependencies.log.warn(`cannot start the forwarder, retrying: ${reason}`);
        lastReason = reason;
      }
      await this.#wakeup.wait(this.#link ? pingMs : lastReason ? retryMs : undefined);
    }
  }

  async #probe(): Promise<boolean> {
    if (!this.#link) return this.#attach();
    const hasAnswered = this.#hasAnswered;
    this.#hasAnswered = false;
    this.#link.send({ isPing: true });
    void this.#checkSiteSocket();
    if (hasAnswered && this.#hasSiteSocket) return true;
    throw new Error("the forwarder does not respond");
  }

  /**
   * Only a new forwarder can restore a socket that a cleaner of /tmp has deleted. A failing disk must
   * not count against the forwarder, and a hung one must not delay the pings that fetch its reports.
   */
  async #checkSiteSocket(): Promise<void> {
    const { siteSocket } = this.#options;
    if (!siteSocket || this.#isCheckingSocket) return;
    this.#isCheckingSocket = true;
    this.#hasSiteSocket = await this.#dependencies.disk.exists(siteSocket).catch(() => true);
    this.#isCheckingSocket = false;
  }

  async #attach(): Promise<boolean> {
    const program = await this.#program();
    const link = await this.#connect();
    // After a handover, the reports stay until they are replaced, because drains depend on them.
    for (const worker of this.#reported)
      if (!link || !this.#serves(worker)) this.#report(worker, undefined);
    if (!link) return false;
    const { agent, machine, dataFolder } = this.#options;
    // The forwarder checks that the deadline exists. It assumes so if it cannot tell.
    await allowTraversal(dataFolder).catch(() => undefined);
    link.send({ agent, machine, program, routes: [...this.#routes.values()] });
    this.#link = link;
    this.#hasSiteSocket = true;
    this.#hasAnswered = true;
    void link.closed.then(() => {
      if (this.#link === link) this.#link = undefined;
      this.#wakeup.set();
    });
    return true;
  }

  /** Describes the forwarder that would start now. */
  async #program(): Promise<ForwarderProgram> {
    const options = { ...this.#options, user: this.#user };
    // A request's objects die at once, and a small young generation stays in the CPU's cache.
    const command = installation.commandOf("agent/forwarder-process", ["--max-semi-space-size=1"]);
    const stamp = JSON.stringify(options) + (await programStamp(command));
    return { command, options: { ...options, stamp } };
  }

  async #prepare() {
    this.#link?.close();
    this.#link = undefined;
    await this.#dependencies.ensureFolder();
    const { command, options } = await this.#program();
    return { command, environment: { PORTAL_FORWARDER: JSON.stringify(options) } };
  }

  #serves(worker: string): boolean {
    return [...this.#routes.values()].some((route) => route.worker === worker);
  }

  readonly #report: OnReport = (worker, report) => {
    if (report) this.#reported.add(worker);
    else if (!this.#reported.delete(worker)) return;
    this.#dependencies.onReport(worker, report);
  };

  /** Resolves to undefined if no forwarder is listening. */
  async #connect(): Promise<ForwarderLink | undefined> {
    const { network, log } = this.#dependencies;
    const connection = await network.connect({ path: this.#options.socket }).catch((error) => {
      if (error.code !== "ENOENT" && error.code !== "ECONNREFUSED") throw error;
    });
    if (!connection) return undefined;
    let isAdopted = false;
    return forwarderLink(connection.handOver(Buffer.alloc(0)), (message) => {
      const { pid, listener, requests, line } = messageSchema.safeParse(message).data ?? {};
      this.#hasAnswered = true;
      if (pid && !isAdopted) this.#forwarder.adopt(pid, this.#user).catch(() => undefined);
      isAdopted ||= pid !== undefined;
      const { worker = "", report } = listener ?? {};
      if (listener) this.#report(worker, this.#serves(worker) ? report : undefined);
      // A site's last failures are reported after its last route has gone, so no route is required.
      if (requests) this.#dependencies.onRequests?.(requests);
      if (line) log[line.level](line.msg);
    });
  }
}
