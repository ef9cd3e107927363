// The releases on one agent. A release is an artifact that is unpacked for one worker and user.
// The processes of an app share the releases of their main worker.
// This file decides when releases are installed and given their data and assets.
// release-pruner.ts removes them.

import { createHash } from "node:crypto";
import { dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { errorText } from "../../../base/error-text.ts";
import { PortalError } from "../../../client/index.ts";
import { withCaseTag } from "../../../io/disk/letter-case.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { delay } from "../../../io/time/delay.ts";
import type { InstalledRelease } from "../../shared/kept-data/written-files.ts";
import { type Artifact, releaseId } from "../../shared/model/artifact.ts";
import type { KeepTypes } from "../../shared/model/kept-data.ts";
import { releaseSlot } from "../../shared/model/names.ts";
import { isAuthError } from "../../shared/store/auth-errors.ts";
import type { Store } from "../../shared/store/store.ts";
import type { KeptDirectories } from "../kept-data/kept-directories.ts";
import { type AssetDirectory, carryAssets } from "./carried-assets.ts";
import { PublicFiles } from "./public-files.ts";
import { readUpdateKind, refuseDataLoss } from "./refuse-data-loss.ts";
import { ReleaseData } from "./release-data.ts";
import { ReleaseFiles, type ReleaseFilesDependencies } from "./release-files.ts";
import { ReleaseIndex } from "./release-index.ts";
import { ReleasePruner } from "./release-pruner.ts";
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
  readonly keepTypes?: KeepTypes | undefined;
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

const storeRetryMs = 1_000;

export class Releases {
  readonly #disk: TreeDisk;
  readonly #index: ReleaseIndex;
  readonly #pruner: ReleasePruner;
  readonly #files: ReleaseFiles;
  readonly #public: PublicFiles;
  readonly #users: ReleaseUsers;
  readonly #data: ReleaseData;
  readonly #dependencies: ReleasesDependencies;
  /** Orders the changes to kept directories and assets, and the removals of their sources. */
  readonly #dataChanges = new SerialQueue();
  #isClosed = false;

  constructor(dataFolder: string, dependencies: ReleasesDependencies) {
    this.#disk = dependencies.disk;
    const root = join(dataFolder, "releases");
    this.#files = new ReleaseFiles(root, dependencies);
    this.#public = new PublicFiles(dataFolder, this.#files, dependencies);
    this.#users = new ReleaseUsers(dataFolder, dependencies);
    const shared = { ...dependencies, users: this.#users, files: this.#files };
    this.#index = new ReleaseIndex(root, shared);
    this.#data = new ReleaseData({
      ...shared,
      changes: this.#dataChanges,
      describe: (path) => this.#index.describe(path),
      releasesOf: (worker) => this.#index.releasesOf(worker),
    });
    this.#pruner = new ReleasePruner({
      ...shared,
      index: this.#index,
      publicFiles: this.#public,
      data: this.#data,
      dataChanges: this.#dataChanges,
    });
    this.#dependencies = dependencies;
  }

  open(request: ReleaseRequest, user?: ReleaseUser): ReleaseHandle {
    const path = join(this.#index.root, withCaseTag(request.worker), directoryName(request));
    const use = this.#index.uses.get(path) ?? { request, handles: 0 };
    this.#index.uses.set(path, use);
    use.handles++;
    if (user) this.#users.add(user);
    const { worker, dataOf: owner = worker, keep = [] } = request;
    const data = {
      path,
      worker,
      owner,
      keep,
      types: request.keepTypes,
      runsAs: request.user,
      user,
    };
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
            if (this.#index.installing.get(path) === done) this.#index.installing.delete(path);
          });
          this.#index.installing.set(path, done);
          use.installation = { done, abort };
        }
        await use.installation.done;
        await this.#retryStore(path, () => this.#dependencies.kept.contracts.refresh(owner));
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
        this.#index.uses.delete(path);
        const remaining = [...this.#index.uses.keys()].find(
          (other) => dirname(other) === dirname(path),
        );
        if (remaining && this.#index.latest.get(request.worker) === path)
          this.#index.latest.set(request.worker, remaining);
        if (this.#index.recent.delete(path)) this.#index.recent.add(path);
        if (this.#pruner.hasStarted) void this.prune();
      },
    };
  }

  /**
   * Removes unused releases now, and from then on periodically and whenever one becomes unused. The
   * agent must first open a handle for every process that it may adopt. Never rejects.
   */
  prune(): Promise<void> {
    return this.#pruner.prune();
  }

  /** Stops pruning, and cancels the installations that are in progress. */
  close(): void {
    this.#isClosed = true;
    this.#pruner.close();
    for (const { installation } of this.#index.uses.values()) installation?.abort.abort();
  }

  async #install(
    request: ReleaseRequest,
    path: string,
    signal: AbortSignal,
    build?: BuildStep,
  ): Promise<void> {
    await this.#index.installing.get(path)?.catch(() => undefined);
    try {
      const isComplete = await this.#files.isComplete(path);
      if (!isComplete) {
        await this.#dependencies.kept.forgetRelease(path);
        await this.#files.inStaging((staged) => this.#files.unpack(request, staged, path, signal));
      }
      for (const parent of [dirname(this.#index.root), this.#index.root]) {
        if (request.user !== undefined) await this.#disk.allowTraversal(parent);
      }
      await this.#dependencies.admitOnly(
        dirname(path),
        this.#index.usesOf(request.worker).map(([, use]) => use.request.user),
      );
      // A restarted agent replaces nothing, and a search for written files would delay adoption.
      if (isComplete && !this.#index.latest.has(request.worker))
        this.#index.latest.set(request.worker, path);
      if (!isComplete) {
        await this.#requireData(request.dataOf ?? request.worker, path);
        await build?.(path, signal);
        signal.throwIfAborted();
        await this.#files.markComplete(path);
      }
      this.#index.recent.add(path);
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
      (await this.#index.releasesOf(worker)).find((other) => other.path !== path)?.path;
    if (previous === undefined || previous === path) return;
    const kind = await this.#retryStore(path, () => readUpdateKind(store, user.order));
    if (kind === undefined) return;
    await this.#dataChanges.run(async () => {
      const serving = await this.#index.describe(previous);
      if (!serving) return;
      const { dataOf = request.worker, keep = [] } = request;
      // An update must not stop the running processes for a release that could not start.
      await kept.check(dataOf, path, keep);
      await refuseDataLoss(this.#disk, serving, kind, { kept: await kept.list(dataOf), keep });
    });
  }

  /** Rejects if the data is on another machine. */
  #requireData(worker: string, path: string): Promise<void> {
    return this.#retryStore(path, () => this.#dependencies.kept.contracts.requireHere(worker));
  }

  /** Retries a call to the store while the release is wanted. */
  async #retryStore<Result>(path: string, call: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await call();
      } catch (error) {
        const isTransient = error instanceof PortalError && !isAuthError(error);
        if (!isTransient || this.#isClosed || !this.#index.uses.has(path)) throw error;
      }
      await delay(this.#dependencies.clock, storeRetryMs);
    }
  }

  /** Exchanges assets with the worker's other releases that are in use. Never rejects. */
  async #shareAssets({ worker, assets = [] }: ReleaseRequest, path: string): Promise<void> {
    if (assets.length === 0 || this.#index.usesOf(worker).length < 2) return;
    const { clock, log } = this.#dependencies;
    const share = async (staged: string) => {
      const options = { assets, staged, now: clock.wallNow() };
      const carry = (from: InstalledRelease, to: InstalledRelease) =>
        this.#files.changeCarried(to, (save) =>
          carryAssets(this.#disk, from, to, { ...options, save }),
        );
      const inUse = (await this.#index.releasesOf(worker)).filter(({ isInUse }) => isInUse);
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
    if (this.#index.latest.get(worker) === path) return;
    this.#index.latest.set(worker, path);
    try {
      const previous = (await this.#index.releasesOf(worker)).find((other) => other.path !== path);
      if (previous) await this.#dependencies.kept.warnOfWritten(worker, previous);
    } catch (error) {
      this.#dependencies.log.warn(`cannot look for files that ${worker} has written`, { error });
    }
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
