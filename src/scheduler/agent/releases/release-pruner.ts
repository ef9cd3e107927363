// The periodic upkeep of an agent's releases. Each pass brings the kept data in line with its records,
// expires carried assets and removes unused releases. A release is removed only if it has no open
// handle and no installation, and only after the data that was written into it has been saved.

import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { withoutCaseTag } from "../../../io/disk/letter-case.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { readWorkerHistory, rollbackReleases } from "../../shared/changes/worker-history.ts";
import { keys } from "../../shared/model/keys.ts";
import { isOneOffName } from "../../shared/model/names.ts";
import type { Store } from "../../shared/store/store.ts";
import type { KeptDirectories } from "../kept-data/kept-directories.ts";
import { expireAssets } from "./carried-assets.ts";
import type { PublicFiles } from "./public-files.ts";
import type { ReleaseData } from "./release-data.ts";
import type { ReleaseFiles } from "./release-files.ts";
import type { ReleaseIndex } from "./release-index.ts";
import type { ReleaseUsers } from "./release-users.ts";

export interface ReleasePrunerDependencies {
  readonly disk: TreeDisk;
  readonly clock: Clock;
  readonly log: Logger;
  readonly store: Pick<Store, "read" | "readKeys">;
  readonly kept: KeptDirectories;
  readonly index: ReleaseIndex;
  readonly files: ReleaseFiles;
  readonly publicFiles: PublicFiles;
  readonly users: ReleaseUsers;
  readonly data: ReleaseData;
  /** Orders the changes to kept directories and assets, and the removals of their sources. */
  readonly dataChanges: SerialQueue;
}

/** Number of unused releases to keep of each worker, so that a rollback needs no download. */
const maxUnused = 2;
const pruneIntervalMs = 600_000;
/** A worker cannot start until the deletion of its data has succeeded. */
const clearRetryMs = 30_000;
/** Interval at which the kept data is compared with its records, so that a loss is reported soon. */
const reportIntervalMs = 5_000;

export class ReleasePruner {
  readonly #disk: TreeDisk;
  readonly #index: ReleaseIndex;
  readonly #files: ReleaseFiles;
  readonly #dependencies: ReleasePrunerDependencies;
  readonly #passes = new SerialQueue();
  #dataWatch: { close(): unknown } | undefined;
  #isPassQueued = false;
  #timer: Timer | undefined;
  #reportTimer: Timer | undefined;
  #isClosed = false;

  constructor(dependencies: ReleasePrunerDependencies) {
    this.#disk = dependencies.disk;
    this.#index = dependencies.index;
    this.#files = dependencies.files;
    this.#dependencies = dependencies;
  }

  /** Whether `prune` has been called. Until then, a release that seems unused may have a process. */
  get hasStarted(): boolean {
    return this.#timer !== undefined;
  }

  /** Runs a pass, and schedules the later ones. Never rejects. */
  prune(): Promise<void> {
    if (this.#isClosed || this.#isPassQueued) return this.#passes.whenIdle();
    const { log, kept } = this.#dependencies;
    this.#schedulePrune(pruneIntervalMs);
    this.#dataWatch ??= kept.contracts.watch(() => void this.prune());
    if (!this.#reportTimer) this.#scheduleReport();
    this.#isPassQueued = true;
    return this.#passes
      .run(async () => {
        this.#isPassQueued = false;
        await this.#syncData();
        if (!this.#isClosed) await this.#dependencies.data.collect();
        await this.#removeUnused();
        await this.#dependencies.publicFiles.prune(() => this.#dependencies.users.orders);
      })
      .catch((error) => log.warn("cannot remove unused releases, retrying later", { error }));
  }

  close(): void {
    this.#isClosed = true;
    this.#dataWatch?.close();
    this.#timer?.cancel();
    this.#reportTimer?.cancel();
  }

  #scheduleReport(): void {
    const { clock, kept } = this.#dependencies;
    const report = () =>
      void kept.contracts
        .reportAll(this.#dependencies.data.keepOf)
        .then(() => this.#scheduleReport());
    if (!this.#isClosed)
      this.#reportTimer = clock.setTimer(reportIntervalMs, report, { unref: true });
  }

  #schedulePrune(delayMs: number): void {
    this.#timer?.cancel();
    if (this.#isClosed) return;
    const { clock } = this.#dependencies;
    this.#timer = clock.setTimer(delayMs, () => void this.prune(), { unref: true });
  }

  #syncData(): Promise<void> {
    const { kept, log } = this.#dependencies;
    const removeReleases = async (worker: string) => {
      for (const { path } of await this.#index.releasesOf(worker)) await this.#remove(path);
      return !this.#isClosed && (await this.#index.releasesOf(worker)).length === 0;
    };
    return kept.contracts
      .sync(removeReleases, this.#dependencies.data.keepOf)
      .then((isDone) => void (isDone || this.#schedulePrune(clearRetryMs)))
      .catch((error) =>
        log[error?.syscall ? "warn" : "debug"]("cannot update kept data", { error }),
      );
  }

  async #removeUnused(): Promise<void> {
    const { kept, log } = this.#dependencies;
    await this.#files.clearStaging();
    for (const name of await this.#disk.list(this.#index.root)) {
      const [worker, folder] = [withoutCaseTag(name), join(this.#index.root, name)];
      await this.#dependencies.dataChanges
        .run(() => this.#restoreOwner(worker).then(() => this.#expireAssets(worker)))
        .catch((error) => log.warn(`cannot update the files of ${worker}`, { error }));
      const all = (await this.#disk.list(folder)).map((release) => join(folder, release));
      const unused = all.filter((path) => !this.#index.uses.has(path));
      if (unused.length === 0) continue;
      const complete: string[] = [];
      for (const path of all) if (await this.#files.isComplete(path)) complete.push(path);
      // After a restart during an update, a process that is not adopted yet may run in any of them.
      if (this.#index.usesOf(worker).some(([path]) => !complete.includes(path))) continue;
      const usable = unused.filter((path) => complete.includes(path));
      const spare = (await this.#hasWorker(worker)) ? await this.#chooseSpare(worker, usable) : [];
      for (const path of unused.filter((path) => !spare.includes(path))) {
        // Windows cannot move a release while any program, such as a shell, is in its directory.
        await this.#remove(path).catch((error) => {
          log.warn(`cannot remove ${path}, retrying later`, { error });
        });
      }
    }
    await kept.pruneRescued();
  }

  /** Returns the data to the remaining instances, after an update to another user has failed. */
  async #restoreOwner(worker: string): Promise<void> {
    const uses = this.#index.usesOf(worker);
    const users = new Set(uses.map(([, { request }]) => request.user));
    if (uses[0] && users.size === 1) await this.#dependencies.kept.giveTo(worker, uses[0][0]);
  }

  /** Chooses the unused releases to keep. Failed and undone releases are the first to go. */
  async #chooseSpare(worker: string, unused: readonly string[]): Promise<readonly string[]> {
    if (unused.length <= maxUnused) return unused;
    const recent = [...this.#index.recent];
    const byUse = unused.toSorted((a, b) => recent.indexOf(b) - recent.indexOf(a));
    const ids = rollbackReleases(await readWorkerHistory(this.#dependencies.store, worker));
    const targets = ids.flatMap((id) => byUse.find((it) => basename(it).startsWith(id)) ?? []);
    // A stopped worker's newest files must outlast any number of refused updates.
    const serving = (await this.#dependencies.users.serving()).get(worker);
    const ranked = [...unused.filter((path) => path === serving), ...targets, ...byUse];
    return [...new Set(ranked)].slice(0, maxUnused);
  }

  async #expireAssets(worker: string): Promise<void> {
    const now = this.#dependencies.clock.wallNow();
    for (const [path] of this.#index.usesOf(worker)) {
      const release = (await this.#files.hasCarried(path)) && (await this.#index.describe(path));
      if (release)
        await this.#files.changeCarried(release, () => expireAssets(this.#disk, release, now));
    }
  }

  async #hasWorker(name: string): Promise<boolean> {
    return (await this.#dependencies.store.readKeys([keys.worker(name)])).entries.length > 0;
  }

  #remove(path: string): Promise<void> {
    const worker = withoutCaseTag(basename(dirname(path)));
    const moveTo = (staged: string) =>
      this.#files.moveAway(path, staged, async () => {
        if (this.#index.uses.has(path) || this.#index.installing.has(path) || this.#isClosed)
          return false;
        const release = isOneOffName(worker) ? undefined : await this.#index.describe(path);
        if (release) await this.#dependencies.kept.rescue(worker, release);
        await this.#dependencies.users.forget(path);
        this.#index.recent.delete(path);
        if (this.#index.latest.get(worker) === path) this.#index.latest.delete(worker);
        return true;
      });
    const remove = async (staged: string) => {
      if (this.#index.uses.has(path) || this.#isClosed) return;
      await this.#dependencies.data.vacate(worker, path);
      await moveTo(staged);
    };
    return this.#files.inStaging((staged) =>
      this.#dependencies.dataChanges.run(() => remove(staged)),
    );
  }
}
