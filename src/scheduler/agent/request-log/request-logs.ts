// Keeps a request log and a traffic history for each site that this agent's forwarder reports on.
//
// A report never waits for the disk. One loop writes for all sites, so a hung disk occupies only
// one thread of the pool. A site's files last as long as the worker's record in the store. They do
// not depend on instances, because every agent receives requests for every site.

import { join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { withCaseTag, withoutCaseTag } from "../../../io/disk/letter-case.ts";
import { settlesWithin } from "../../../io/time/delay.ts";
import type { UsageSpan } from "../../shared/model/agent-requests.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { RequestReport } from "../../shared/model/request-reports.ts";
import type { TrafficPoint } from "../../shared/model/traffic-points.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import { requestsFolderName } from "./request-files.ts";
import { SiteLog } from "./site-log.ts";

export interface RequestLogsDependencies extends StoreDependencies {
  readonly disk: Disk;
}

/** Reports on further sites are ignored. */
const maxSites = 1_000;
const saveIntervalMs = 60_000;
const closeTimeoutMs = 2_000;
const warningIntervalMs = 600_000;

export class RequestLogs {
  readonly #folder: string;
  readonly #dependencies: RequestLogsDependencies;
  readonly #sites = new Map<string, SiteLog>();
  readonly #diskWork = new SerialQueue();
  readonly #closed = new AbortController();
  readonly #wakeup: AutoResetEvent;
  readonly #warnings: RateLimitedLogger;
  readonly #loaded: Promise<void>;
  /** It is opened for the first site, so a cluster without sites needs no watch. */
  #workers: LiveView | undefined;

  constructor(dataFolder: string, dependencies: RequestLogsDependencies) {
    this.#folder = join(dataFolder, requestsFolderName);
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#closed.signal);
    this.#warnings = new RateLimitedLogger({ periodMs: warningIntervalMs }, dependencies.clock);
    this.#loaded = this.#diskWork.run(() => this.#load()).catch(this.#warn);
    void this.#run();
  }

  /** The report's worker must be a valid name. The report is ignored if there is no such worker. */
  record(report: RequestReport): void {
    if (this.#isDeleted(report.worker)) return;
    this.#open(report.worker)?.record(report);
    this.#wakeup.set();
  }

  folderOf(worker: string): string {
    return join(this.#folder, withCaseTag(worker));
  }

  async readTraffic(worker: string, span: UsageSpan): Promise<TrafficPoint[]> {
    await this.#loaded;
    return this.#sites.get(worker)?.points(span) ?? [];
  }

  /** Resolves when the files of the matching workers are gone. */
  erase(matches: (worker: string) => boolean): Promise<void> {
    return this.#diskWork.run(async () => {
      for (const worker of [...this.#sites.keys()].filter(matches)) await this.#remove(worker);
    });
  }

  /** Writes the remaining data, but does not wait for a hung disk. Never rejects. */
  async close(): Promise<void> {
    this.#closed.abort();
    await settlesWithin(this.#dependencies.clock, closeTimeoutMs, this.#updateAll(0));
    await this.#workers?.close();
  }

  async #load(): Promise<void> {
    for (const name of await this.#dependencies.disk.list(this.#folder))
      await this.#open(withoutCaseTag(name))?.load().catch(this.#warn);
  }

  #open(worker: string): SiteLog | undefined {
    if (this.#closed.signal.aborted) return undefined;
    this.#workers ??= this.#watchWorkers();
    if (!this.#sites.has(worker) && this.#sites.size < maxSites)
      this.#sites.set(worker, new SiteLog(this.folderOf(worker), this.#dependencies));
    return this.#sites.get(worker);
  }

  #watchWorkers(): LiveView {
    const onChange = () => this.#wakeup.set();
    const view = new LiveView({ prefixes: [prefixes.workers], onChange }, this.#dependencies);
    // An empty view reports no changes.
    void view.ready.then(onChange);
    return view;
  }

  async #run(): Promise<void> {
    while (!this.#closed.signal.aborted) {
      await this.#updateAll(saveIntervalMs);
      await this.#wakeup.wait(this.#sites.size > 0 ? saveIntervalMs : undefined);
    }
  }

  #updateAll(intervalMs: number): Promise<void> {
    return this.#diskWork.run(async () => {
      for (const [worker, site] of this.#sites)
        await this.#update(worker, site, intervalMs).catch(this.#warn);
    });
  }

  async #update(worker: string, site: SiteLog, intervalMs: number): Promise<void> {
    const createRevision = this.#workers?.get(keys.worker(worker))?.createRevision;
    site.createRevision ??= createRevision;
    const isReplaced = createRevision !== undefined && createRevision !== site.createRevision;
    if (isReplaced || this.#isDeleted(worker)) return this.#remove(worker);
    await site.flush();
    if (site.createRevision !== undefined) await site.save(intervalMs);
  }

  /** No worker counts as deleted until the store has been read. */
  #isDeleted(worker: string): boolean {
    return Boolean(this.#workers?.revision) && !this.#workers?.get(keys.worker(worker));
  }

  async #remove(worker: string): Promise<void> {
    await this.#dependencies.disk.remove(this.folderOf(worker));
    this.#sites.delete(worker);
  }

  readonly #warn = (error: unknown): void => {
    const message = `cannot update the request logs in ${this.#folder}: ${errorText(error)}`;
    this.#warnings.log(() => this.#dependencies.log.warn(message));
  };
}
