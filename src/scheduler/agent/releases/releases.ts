// The releases on one agent. A release is an artifact that is unpacked for one worker and user.
// The processes of an app share the releases of their main worker.
// This file decides when releases are installed, given their data and assets, and removed.

import { createHash } from "node:crypto";
import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { errorText } from "../../../base/error-text.ts";
import { PortalError } from "../../../client/index.ts";
import { compilePattern } from "../../../io/archive/path-pattern.ts";
import { withCaseTag, withoutCaseTag } from "../../../io/disk/letter-case.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { Timer } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { readWorkerHistory, rollbackReleases } from "../../shared/changes/worker-history.ts";
import type { InstalledRelease } from "../../shared/kept-data/written-files.ts";
import { type Artifact, releaseId } from "../../shared/model/artifact.ts";
import { keys } from "../../shared/model/keys.ts";
import { isOneOffName, releaseSlot } from "../../shared/model/names.ts";
import { isAuthError } from "../../shared/store/auth-errors.ts";
import type { Store } from "../../shared/store/store.ts";
import type { KeptDirectories } from "../kept-data/kept-directories.ts";
import { type AssetDirectory, carryAssets, expireAssets } from "./carried-assets.ts";
import { PublicFiles } from "./public-files.ts";
import { readUpdateKind, refuseDataLoss } from "./refuse-data-loss.ts";
import { ReleaseData } from "./release-data.ts";
import { ReleaseFiles, type ReleaseFilesDependencies } from "./release-files.ts";
import { isService, type ReleaseUser, ReleaseUsers } from "./release-users.ts";

export interface ReleaseRequest {
  readonly worker: string;
  readonly artifact: Artifact;
  /** The user that the instances run as, and that owns the files. */
  readonly user: string | undefined;
  /** Identifies the build. Releases that are built differently have separate directories. */
  readonly build?: string | undefined;
  readonly assets?: readonly AssetDirectory[];
  readonly keep?: readonly string[] | undefined;
  /** The worker whose kept directories the release links to. Default: `worker`. */
  readonly dataOf?: string | undefined;
}

/** Builds an unpacked release in place. It must not settle while any of its processes is alive. */
export type BuildStep = (path: string, signal: AbortSignal) => Promise<void>;

/** One use of a release. The release is not removed until the handle is closed. */
export interface ReleaseHandle {
  readonly path: string;
  /**
   * Fetches, unpacks and builds the release unless it exists. Rejects with a message for the user.
   * Calls for the same release share the work.
   */
  install(build?: BuildStep): Promise<void>;
  /**
   * Call it before every start of a process in the installed release. Rejects with a message for the
   * user while the kept data cannot be used. A later call may succeed.
   */
  prepareStart(): Promise<void>;
  /** Reports that the handle's user has a process in the release. */
  noteStarted(): void;
  /** Reports that the user's slot has stopped its processes on request. Never rejects. */
  noteStopped(): Promise<void>;
  close(): void;
}

interface ReleasesDependencies extends ReleaseFilesDependencies {
  readonly store: Pick<Store, "read" | "readKeys">;
  readonly kept: KeptDirectories;
}

interface Use {
  readonly request: ReleaseRequest;
  handles: number;
  installation?: { readonly done: Promise<void>; readonly abort: AbortController } | undefined;
}

/** Number of unused releases to keep of each worker, so that a rollback needs no download. */
const maxUnused = 2;
const pruneIntervalMs = 600_000;
/** A worker cannot start until the deletion of its data has succeeded. */
const clearRetryMs = 30_000;
const storeRetryMs = 1_000;
/** Interval at which the kept data is compared with its records, so that a loss is reported soon. */
const reportIntervalMs = 5_000;

export class Releases {
  readonly #disk: TreeDisk;
  readonly #root: string;
  readonly #files: ReleaseFiles;
  readonly #public: PublicFiles;
  readonly #users: ReleaseUsers;
  readonly #data: ReleaseData;
  readonly #dependencies: ReleasesDependencies;
  /** The releases that have open handles, by path. */
  readonly #uses = new Map<string, Use>();
  /** The paths of the releases that this process has used, least recently closed first. */
  readonly #recent = new Set<string>();
  /** The release that each worker runs or is changing to. */
  readonly #latest = new Map<string, string>();
  /** The latest installation of each path, including a cancelled one that has not ended yet. */
  readonly #installing = new Map<string, Promise<void>>();
  readonly #passes = new SerialQueue();
  /** Orders the changes to kept directories and assets, and the removals of their sources. */
  readonly #dataChanges = new SerialQueue();
  #dataWatch: { close(): unknown } | undefined;
  #isPassQueued = false;
  #timer: Timer | undefined;
  #reportTimer: Timer | undefined;
  #isClosed = false;

  constructor(dataFolder: string, dependencies: ReleasesDependencies) {
    this.#disk = dependencies.disk;
    this.#root = join(dataFolder, "releases");
    this.#files = new ReleaseFiles(this.#root, dependencies);
    this.#public = new PublicFiles(dataFolder, this.#files, dependencies);
    this.#users = new ReleaseUsers(dataFolder, dependencies);
    this.#data = new ReleaseData({
      ...dependencies,
      users: this.#users,
      files: this.#files,
      changes: this.#dataChanges,
      describe: (path) => this.#describe(path),
      releasesOf: (worker) => this.#releasesOf(worker),
    });
    this.#dependencies = dependencies;
  }

  open(request: ReleaseRequest, user?: ReleaseUser): ReleaseHandle {
    const path = join(this.#root, withCaseTag(request.worker), directoryName(request));
    const use = this.#uses.get(path) ?? { request, handles: 0 };
    this.#uses.set(path, use);
    use.handles++;
    if (user) this.#users.add(user);
    const { worker, dataOf: owner = worker, keep = [] } = request;
    const data = { path, worker, owner, keep, runsAs: request.user, user };
    this.#data.add(data);
    return {
      path,
      prepareStart: () => this.#data.prepareStart(data),
      noteStopped: () => this.#data.noteStopped(data),
      noteStarted: () => user && this.#users.noteStarted(user, path),
      install: async (build) => {
        if (!use.installation) {
          const abort = new AbortController();
          const done = this.#install(request, path, abort.signal, build).finally(() => {
            use.installation = undefined;
            if (this.#installing.get(path) === done) this.#installing.delete(path);
          });
          this.#installing.set(path, done);
          use.installation = { done, abort };
        }
        await use.installation.done;
        await this.#retryStore(path, () => this.#dependencies.kept.refresh(owner));
        if (user) await this.#refuseDataLoss(request, path, user);
        // Generations that share a release can differ in `keep`.
        await this.#data.install(data);
        await this.#shareAssets(request, path);
        if (user) await this.#public.publish(user.order, path);
        await this.#warnOfWritten(request.worker, path);
      },
      close: () => {
        if (user) this.#users.remove(user);
        this.#data.remove(data);
        if (--use.handles > 0) return;
        use.installation?.abort.abort();
        this.#uses.delete(path);
        const remaining = [...this.#uses.keys()].find((other) => dirname(other) === dirname(path));
        if (remaining && this.#latest.get(request.worker) === path)
          this.#latest.set(request.worker, remaining);
        if (this.#recent.delete(path)) this.#recent.add(path);
        if (this.#timer) void this.prune();
      },
    };
  }

  /**
   * Removes unused releases now, and from then on periodically and whenever one becomes unused. The
   * agent must first open a handle for every process that it may adopt. Never rejects.
   */
  prune(): Promise<void> {
    if (this.#isClosed || this.#isPassQueued) return this.#passes.whenIdle();
    const { log, kept } = this.#dependencies;
    this.#schedulePrune(pruneIntervalMs);
    this.#dataWatch ??= kept.watch(() => void this.prune());
    if (!this.#reportTimer) this.#scheduleReport();
    this.#isPassQueued = true;
    return this.#passes
      .run(async () => {
        this.#isPassQueued = false;
        await this.#syncData();
        if (!this.#isClosed) await this.#data.collect();
        await this.#removeUnused();
        await this.#public.prune(() => this.#users.orders);
      })
      .catch((error) => log.warn("cannot remove unused releases, retrying later", { error }));
  }

  /** Stops pruning, and cancels the installations that are in progress. */
  close(): void {
    this.#isClosed = true;
    this.#dataWatch?.close();
    for (const { installation } of this.#uses.values()) installation?.abort.abort();
    this.#timer?.cancel();
    this.#reportTimer?.cancel();
  }

  #scheduleReport(): void {
    const { clock, kept } = this.#dependencies;
    const report = () => void kept.reportAll(this.#data.keepOf).then(() => this.#scheduleReport());
    if (!this.#isClosed)
      this.#reportTimer = clock.setTimer(reportIntervalMs, report, { unref: true });
  }

  async #install(
    request: ReleaseRequest,
    path: string,
    signal: AbortSignal,
    build?: BuildStep,
  ): Promise<void> {
    await this.#installing.get(path)?.catch(() => undefined);
    try {
      const isComplete = await this.#files.isComplete(path);
      if (!isComplete) {
        await this.#dependencies.kept.forgetRelease(path);
        await this.#files.inStaging((staged) => this.#files.unpack(request, staged, path, signal));
      }
      for (const parent of [dirname(this.#root), this.#root]) {
        if (request.user !== undefined) await this.#disk.allowTraversal(parent);
      }
      await this.#dependencies.admitOnly(
        dirname(path),
        this.#usesOf(request.worker).map(([, use]) => use.request.user),
      );
      // A restarted agent replaces nothing, and a search for written files would delay adoption.
      if (isComplete && !this.#latest.has(request.worker)) this.#latest.set(request.worker, path);
      if (!isComplete) {
        await this.#requireData(request.dataOf ?? request.worker, path);
        await build?.(path, signal);
        signal.throwIfAborted();
        await this.#files.markComplete(path);
      }
      this.#recent.add(path);
    } catch (error) {
      const message = `cannot install ${describeArtifact(request.artifact)}: ${errorText(error)}`;
      if (!signal.aborted) this.#dependencies.log.warn(`${request.worker}: ${message}`);
      throw new Error(message, { cause: error });
    }
  }

  /** Rejects if the user's order is an update that would leave written data behind. */
  async #refuseDataLoss(request: ReleaseRequest, path: string, user: ReleaseUser): Promise<void> {
    const { worker, slot } = user.order;
    // A job or schedule has no previous generation that could keep running.
    if ((!isService(user) && slot !== releaseSlot) || this.#users.isRunning(worker, path)) return;
    const { kept, store } = this.#dependencies;
    // Agents of earlier releases did not record which release served.
    const previous =
      (await this.#users.serving()).get(worker) ??
      (await this.#releasesOf(worker)).find((other) => other.path !== path)?.path;
    if (previous === undefined || previous === path) return;
    const kind = await this.#retryStore(path, () => readUpdateKind(store, user.order));
    if (kind === undefined) return;
    await this.#dataChanges.run(async () => {
      const serving = await this.#describe(previous);
      if (!serving) return;
      const { dataOf = request.worker, keep = [] } = request;
      // An update must not stop the running processes for a release that could not start.
      await kept.check(dataOf, path, keep);
      await refuseDataLoss(this.#disk, serving, kind, { kept: await kept.list(dataOf), keep });
    });
  }

  /** Rejects if the data is on another machine. */
  #requireData(worker: string, path: string): Promise<void> {
    return this.#retryStore(path, () => this.#dependencies.kept.requireHere(worker));
  }

  /** Retries a call to the store while the release is wanted. */
  async #retryStore<Result>(path: string, call: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        const isTransient = error instanceof PortalError && !isAuthError(error);
        if (!isTransient || this.#isClosed || !this.#uses.has(path)) throw error;
      }
      await delay(this.#dependencies.clock, storeRetryMs);
    }
  }

  /** Exchanges assets with the worker's other releases that are in use. Never rejects. */
  async #shareAssets({ worker, assets = [] }: ReleaseRequest, path: string): Promise<void> {
    if (assets.length === 0 || this.#usesOf(worker).length < 2) return;
    const { clock, log } = this.#dependencies;
    const share = async (staged: string) => {
      const options = { assets, staged, now: clock.wallNow() };
      const carry = (from: InstalledRelease, to: InstalledRelease) =>
        this.#files.changeCarried(to, (save) =>
          carryAssets(this.#disk, from, to, { ...options, save }),
        );
      const inUse = (await this.#releasesOf(worker)).filter(({ isInUse }) => isInUse);
      const own = inUse.find((release) => release.path === path);
      for (const other of inUse) {
        if (own && other !== own) await carry(other, own).then(() => carry(own, other));
      }
    };
    await this.#dataChanges
      .run(() => this.#files.inStaging(share))
      .catch((error) => log.warn(`cannot carry over the assets of ${worker}`, { error }));
  }

  /** Checks the release that `path` replaces, once. Never rejects. */
  async #warnOfWritten(worker: string, path: string): Promise<void> {
    if (this.#latest.get(worker) === path) return;
    this.#latest.set(worker, path);
    try {
      const previous = (await this.#releasesOf(worker)).find((other) => other.path !== path);
      if (previous) await this.#dependencies.kept.warnOfWritten(worker, previous);
    } catch (error) {
      this.#dependencies.log.warn(`cannot look for files that ${worker} has written`, { error });
    }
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
      for (const { path } of await this.#releasesOf(worker)) await this.#remove(path);
      return !this.#isClosed && (await this.#releasesOf(worker)).length === 0;
    };
    return kept
      .sync(removeReleases, this.#data.keepOf)
      .then((isDone) => void (isDone || this.#schedulePrune(clearRetryMs)))
      .catch((error) =>
        log[error?.syscall ? "warn" : "debug"]("cannot update kept data", { error }),
      );
  }

  /** Returns the data to the remaining instances, after an update to another user has failed. */
  async #restoreOwner(worker: string): Promise<void> {
    const uses = this.#usesOf(worker);
    const users = new Set(uses.map(([, { request }]) => request.user));
    if (uses[0] && users.size === 1) await this.#dependencies.kept.giveTo(worker, uses[0][0]);
  }

  #usesOf(worker: string): [path: string, use: Use][] {
    return [...this.#uses].filter(([, { request }]) => request.worker === worker);
  }

  /** Lists the complete releases: the serving one, those in use, and the most recently used. */
  async #releasesOf(worker: string): Promise<InstalledRelease[]> {
    const folder = join(this.#root, withCaseTag(worker));
    const all = await Promise.all(
      (await this.#disk.list(folder)).map((name) => this.#describe(join(folder, name))),
    );
    const recent = [...this.#recent];
    const serving = (await this.#users.serving()).get(worker);
    const rank = ({ isInUse, path }: InstalledRelease) =>
      path === serving ? recent.length + 1 : isInUse ? recent.length : recent.indexOf(path);
    return all
      .filter((it) => it !== undefined)
      .sort((a, b) => rank(b) - rank(a) || b.installedAt - a.installedAt);
  }

  async #describe(path: string): Promise<InstalledRelease | undefined> {
    const release = await this.#files.describe(path, this.#uses.has(path));
    const discard = this.#users.discardOf(withoutCaseTag(basename(dirname(path))));
    return release && { ...release, discard: discard.map(compilePattern) };
  }

  async #removeUnused(): Promise<void> {
    const { kept, log } = this.#dependencies;
    await this.#files.clearStaging();
    for (const name of await this.#disk.list(this.#root)) {
      const [worker, folder] = [withoutCaseTag(name), join(this.#root, name)];
      await this.#dataChanges
        .run(() => this.#restoreOwner(worker).then(() => this.#expireAssets(worker)))
        .catch((error) => log.warn(`cannot update the files of ${worker}`, { error }));
      const all = (await this.#disk.list(folder)).map((release) => join(folder, release));
      const unused = all.filter((path) => !this.#uses.has(path));
      if (unused.length === 0) continue;
      const complete: string[] = [];
      for (const path of all) if (await this.#files.isComplete(path)) complete.push(path);
      // After a restart during an update, a process that is not adopted yet may run in any of them.
      if (this.#usesOf(worker).some(([path]) => !complete.includes(path))) continue;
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

  /** Chooses the unused releases to keep. Failed and undone releases are the first to go. */
  async #chooseSpare(worker: string, unused: readonly string[]): Promise<readonly string[]> {
    if (unused.length <= maxUnused) return unused;
    const recent = [...this.#recent];
    const byUse = unused.toSorted((a, b) => recent.indexOf(b) - recent.indexOf(a));
    const ids = rollbackReleases(await readWorkerHistory(this.#dependencies.store, worker));
    const targets = ids.flatMap((id) => byUse.find((it) => basename(it).startsWith(id)) ?? []);
    // A stopped worker's newest files must outlast any number of refused updates.
    const serving = (await this.#users.serving()).get(worker);
    const ranked = [...unused.filter((path) => path === serving), ...targets, ...byUse];
    return [...new Set(ranked)].slice(0, maxUnused);
  }

  async #expireAssets(worker: string): Promise<void> {
    const now = this.#dependencies.clock.wallNow();
    for (const [path] of this.#usesOf(worker)) {
      const release = (await this.#files.hasCarried(path)) && (await this.#describe(path));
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
        if (this.#uses.has(path) || this.#installing.has(path) || this.#isClosed) return false;
        const release = isOneOffName(worker) ? undefined : await this.#describe(path);
        if (release) await this.#dependencies.kept.rescue(worker, release);
        await this.#users.forget(path);
        this.#recent.delete(path);
        if (this.#latest.get(worker) === path) this.#latest.delete(worker);
        return true;
      });
    const remove = async (staged: string) => {
      if (this.#uses.has(path) || this.#isClosed) return;
      await this.#data.vacate(worker, path);
      await moveTo(staged);
    };
    return this.#files.inStaging((staged) => this.#dataChanges.run(() => remove(staged)));
  }
}

function directoryName({ artifact, user = "", build }: ReleaseRequest): string {
  const inputs = `${artifact.sha256} ${user}${build === undefined ? "" : `\n${build}`}`;
  const rest = createHash("sha256").update(inputs).digest("hex");
  return `${releaseId(artifact)}-${rest.slice(0, 20)}`;
}

/** Omits the URL's query, which may hold a signature. */
function describeArtifact(artifact: Artifact): string {
  const url = artifact.url === undefined ? undefined : new URL(artifact.url);
  return `the artifact ${releaseId(artifact)}${url ? ` from ${url.origin}${url.pathname}` : ""}`;
}
