// The releases on one agent. A release is an artifact that is unpacked for one worker and user.
//
//     releases/WORKER/ID/   a release, shared by the worker's instances on this agent
//     installed/WORKER@ID   the mark of a release, last written when it became complete
//     staging/              downloads, and directories that are being unpacked or removed
//
// Invariant: a directory under releases/ is complete unless its mark says otherwise. It is moved
// there only when it is durable, and it is moved away before it is removed. A build runs after the
// move, because its output may contain absolute paths. Whatever a crash leaves in staging/ is
// removed later.

import { createHash, randomUUID } from "node:crypto";
import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import { errorText } from "../../base/error-text.ts";
import { PortalError } from "../../client/index.ts";
import { allowReading, allowTraversal } from "../../io/disk/directory-access.ts";
import { type DiskFile, systemDisk as disk } from "../../io/disk/disk.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../io/disk/durable-folder.ts";
import { withCaseTag, withoutCaseTag } from "../../io/disk/letter-case.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import { withFile } from "../../io/disk/with-file.ts";
import { findUser } from "../../io/process/run-as.ts";
import type { Timer } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { repeat } from "../../io/time/repeat.ts";
import { type Artifact, artifactLimits, releaseId } from "../model/artifact.ts";
import { keys } from "../model/keys.ts";
import { isOneOffName } from "../model/names.ts";
import { isAuthError } from "../store/auth-errors.ts";
import type { StoreDependencies } from "../store/store.ts";
import { estimateInstallation } from "./compat/estimate-installation.ts";
import { fetchArtifact } from "./fetch-artifact.ts";
import type { KeptDirectories } from "./kept-directories.ts";
import type { InstalledRelease } from "./written-files.ts";

export interface ReleaseRequest {
  readonly worker: string;
  readonly artifact: Artifact;
  /** The user that the instances run as, and that owns the files. */
  readonly user: string | undefined;
  /** Identifies the build. Releases that are built differently have separate directories. */
  readonly build?: string | undefined;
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
  close(): void;
}

interface ReleasesDependencies extends StoreDependencies<"readKeys"> {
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
const dataSyncIntervalMs = 5_000;
const storeRetryMs = 1_000;
const incomplete = "incomplete\n";

export class Releases {
  readonly #root: string;
  readonly #staging: string;
  readonly #dependencies: ReleasesDependencies;
  /** The releases that have open handles, by path. */
  readonly #uses = new Map<string, Use>();
  /** The paths of the releases that this process has used, least recently closed first. */
  readonly #recent = new Set<string>();
  /** The release that each worker runs or is changing to. */
  readonly #latest = new Map<string, string>();
  /** The paths in staging/ that this process is working on. */
  readonly #staged = new Set<string>();
  /** The latest installation of each path, including a cancelled one that has not ended yet. */
  readonly #installing = new Map<string, Promise<void>>();
  /** Orders the moves into and out of releases/, and the checks that they depend on. */
  readonly #moves = new SerialQueue();
  readonly #passes = new SerialQueue();
  /** Orders the changes to kept directories, and the removals of the releases that they adopt from. */
  readonly #dataChanges = new SerialQueue();
  readonly #dataSyncs = new SerialQueue();
  #dataTimer: Timer | undefined;
  #isPassQueued = false;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(dataFolder: string, dependencies: ReleasesDependencies) {
    this.#root = join(dataFolder, "releases");
    this.#staging = join(dataFolder, "staging");
    this.#dependencies = dependencies;
  }

  open(request: ReleaseRequest): ReleaseHandle {
    const path = join(this.#root, withCaseTag(request.worker), directoryName(request));
    const use = this.#uses.get(path) ?? { request, handles: 0 };
    this.#uses.set(path, use);
    use.handles++;
    return {
      path,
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
        // Generations that share a release can differ in `keep`.
        await this.#linkData(request, path);
        await this.#warnOfWritten(request.worker, path);
      },
      close: () => {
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
    const { clock, log } = this.#dependencies;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(pruneIntervalMs, () => void this.prune(), { unref: true });
    this.#dataTimer ??= repeat(clock, dataSyncIntervalMs, () => this.#syncData());
    this.#isPassQueued = true;
    return this.#passes
      .run(() => {
        this.#isPassQueued = false;
        return this.#removeUnused();
      })
      .catch((error) => log.warn("cannot remove unused releases, retrying later", { error }));
  }

  /** Stops pruning, and cancels the installations that are in progress. */
  close(): void {
    this.#isClosed = true;
    this.#dataTimer?.cancel();
    for (const { installation } of this.#uses.values()) installation?.abort.abort();
    this.#timer?.cancel();
  }

  async #install(
    request: ReleaseRequest,
    path: string,
    signal: AbortSignal,
    build?: BuildStep,
  ): Promise<void> {
    await this.#installing.get(path)?.catch(() => undefined);
    try {
      const isComplete = await this.#moves.run(() => this.#isComplete(path));
      if (!isComplete)
        await this.#inStaging((staged) => this.#unpack(request, staged, path, signal));
      for (const parent of [dirname(this.#root), this.#root, dirname(path)]) {
        if (request.user !== undefined) await allowTraversal(parent);
      }
      // A restarted agent replaces nothing, and a search for written files would delay adoption.
      if (isComplete && !this.#latest.has(request.worker)) this.#latest.set(request.worker, path);
      if (!isComplete) {
        await this.#requireData(request.dataOf ?? request.worker, path);
        await build?.(path, signal);
        signal.throwIfAborted();
        await this.#mark(path, "complete\n");
      }
      this.#recent.add(path);
    } catch (error) {
      const message = `cannot install ${describeArtifact(request.artifact)}: ${errorText(error)}`;
      if (!signal.aborted) this.#dependencies.log.warn(`${request.worker}: ${message}`);
      throw new Error(message, { cause: error });
    }
  }

  /** Rejects if the data is on another machine. Retries the store while the release is wanted. */
  async #requireData(worker: string, path: string): Promise<void> {
    for (;;) {
      try {
        return await this.#dependencies.kept.requireHere(worker);
      } catch (error) {
        const isTransient = error instanceof PortalError && !isAuthError(error);
        if (!isTransient || this.#isClosed || !this.#uses.has(path)) throw error;
      }
      await delay(this.#dependencies.clock, storeRetryMs);
    }
  }

  async #linkData(
    { worker, keep = [], dataOf = worker }: ReleaseRequest,
    path: string,
  ): Promise<void> {
    const { kept } = this.#dependencies;
    const known = await kept.list(dataOf);
    if (known.length + keep.length === 0) return;
    const hasNew = keep.some((name) => !known.includes(name));
    if (hasNew) await this.#requireData(dataOf, path);
    await this.#dataChanges.run(async () => {
      const own = await this.#describe(path);
      if (!own?.isInUse) return;
      const sources = hasNew ? await this.#releasesOf(dataOf) : [];
      // The release that is being replaced needs the links too, because it still receives data.
      for (const release of [own, ...sources.filter(({ isInUse }) => isInUse)]) {
        await this.#inStaging((trash) =>
          kept.link(dataOf, [...known, ...keep], release, sources, trash),
        );
      }
      await kept.giveTo(dataOf, path);
    });
    if (hasNew) void this.#syncData();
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

  #syncData(): Promise<void> {
    const { kept, log } = this.#dependencies;
    const removeReleases = async (worker: string) => {
      for (const { path } of await this.#releasesOf(worker)) await this.#remove(path);
      return !this.#isClosed && (await this.#releasesOf(worker)).length === 0;
    };
    return this.#dataSyncs
      .run(() => kept.sync(removeReleases))
      .catch((error) =>
        log[error?.syscall ? "warn" : "debug"]("cannot update kept data", { error }),
      );
  }

  /** Returns the data to the remaining instances, after an update to another user has failed. */
  async #restoreOwner(worker: string): Promise<void> {
    const uses = [...this.#uses].filter(
      ([, { request }]) => (request.dataOf ?? request.worker) === worker,
    );
    const users = new Set(uses.map(([, { request }]) => request.user));
    if (uses[0] && users.size === 1) await this.#dependencies.kept.giveTo(worker, uses[0][0]);
  }

  /** Lists the complete releases: those in use first, and then the most recently used. */
  async #releasesOf(worker: string): Promise<InstalledRelease[]> {
    const folder = join(this.#root, withCaseTag(worker));
    const all = await Promise.all(
      (await disk.list(folder)).map((name) => this.#describe(join(folder, name))),
    );
    const recent = [...this.#recent];
    const rank = ({ isInUse, path }: InstalledRelease) =>
      isInUse ? recent.length : recent.indexOf(path);
    return all
      .filter((it) => it !== undefined)
      .sort((a, b) => rank(b) - rank(a) || b.installedAt - a.installedAt);
  }

  /** Returns undefined unless the release is complete. */
  async #describe(path: string): Promise<InstalledRelease | undefined> {
    if (!(await this.#isComplete(path))) return undefined;
    const installedAt =
      (await disk.modifiedAt?.(this.#markOf(path))) ?? (await estimateInstallation(path));
    return { path, installedAt, isInUse: this.#uses.has(path) };
  }

  #markOf(path: string): string {
    return join(dirname(this.#root), "installed", `${basename(dirname(path))}@${basename(path)}`);
  }

  async #mark(path: string, text: string): Promise<void> {
    await makeDurableFolder(disk, dirname(this.#markOf(path)), dirname(this.#root));
    await writeTextFile(disk, this.#markOf(path), text, { durable: true });
  }

  /** A release that an earlier version installed has no mark. */
  async #isComplete(path: string): Promise<boolean> {
    return (
      (await disk.exists(path)) && (await readTextFile(disk, this.#markOf(path))) !== incomplete
    );
  }

  async #unpack(
    { worker, artifact, user }: ReleaseRequest,
    staged: string,
    path: string,
    signal: AbortSignal,
  ): Promise<void> {
    const { uid, gid } = user === undefined ? {} : await findUser(user);
    const owner = uid === undefined || gid === undefined ? undefined : { uid, gid };
    const { unpackArchive } = await import("../../io/archive/unpack-archive.ts");
    const unpacked = join(staged, "release");
    await withFile(disk, join(staged, "archive"), "create-exclusive", async (file) => {
      await fetchArtifact(artifact, file, signal, this.#dependencies);
      await unpackArchive(chunksOf(file), unpacked, { ...artifactLimits, owner, signal });
    });
    await this.#moves.run(async () => {
      signal.throwIfAborted();
      // Node searches upwards for a package.json. Without this one, a project that contains the data
      // directory would decide whether a release's .js files are ES modules.
      const boundary = join(dirname(this.#root), "package.json");
      if (!(await disk.exists(boundary))) await writeBoundary(boundary);
      await makeDurableFolder(disk, dirname(path), dirname(this.#root));
      await this.#mark(path, incomplete);
      if (await disk.exists(path)) await disk.rename(path, join(staged, "incomplete"));
      await disk.rename(unpacked, path);
      await syncFolderIfPossible(disk, dirname(path));
    });
    this.#dependencies.log.info(`installed release ${releaseId(artifact)} of ${worker}`);
  }

  async #removeUnused(): Promise<void> {
    for (const name of await disk.list(this.#staging)) {
      const path = join(this.#staging, name);
      // A tree that cannot be removed must not keep the others on the disk.
      if (!this.#staged.has(path)) await disk.remove(path).catch(() => undefined);
    }
    for (const worker of await disk.list(this.#root)) {
      const folder = join(this.#root, worker);
      await this.#dataChanges
        .run(() => this.#restoreOwner(withoutCaseTag(worker)))
        .catch((error) => {
          this.#dependencies.log.warn(`cannot change the owner of the data of ${worker}`, {
            error,
          });
        });
      const recent = [...this.#recent];
      const unused = (await disk.list(folder))
        .map((name) => join(folder, name))
        .filter((path) => !this.#uses.has(path))
        .sort((a, b) => recent.indexOf(b) - recent.indexOf(a));
      const kept =
        unused.length > 0 && (await this.#hasWorker(withoutCaseTag(worker))) ? maxUnused : 0;
      for (const [at, path] of unused.entries()) {
        if (at < kept && (await this.#isComplete(path))) continue;
        // Windows cannot move a release while any program, such as a shell, is in its directory.
        await this.#remove(path).catch((error) => {
          this.#dependencies.log.warn(`cannot remove ${path}, retrying later`, { error });
        });
      }
    }
    await this.#dependencies.kept.pruneRescued();
  }

  async #hasWorker(name: string): Promise<boolean> {
    return (await this.#dependencies.store.readKeys([keys.worker(name)])).entries.length > 0;
  }

  #remove(path: string): Promise<void> {
    const worker = withoutCaseTag(basename(dirname(path)));
    const moveTo = (staged: string) =>
      this.#moves.run(async () => {
        if (this.#uses.has(path) || this.#installing.has(path) || this.#isClosed) return;
        const release = isOneOffName(worker) ? undefined : await this.#describe(path);
        if (release) await this.#dependencies.kept.rescue(worker, release);
        await disk.rename(path, join(staged, "release"));
        // Otherwise a power failure could bring the release back with some of its files removed.
        await syncFolderIfPossible(disk, dirname(path));
        this.#recent.delete(path);
        if (this.#latest.get(worker) === path) this.#latest.delete(worker);
        await disk.remove(this.#markOf(path));
        if ((await disk.list(dirname(path))).length === 0) await disk.remove(dirname(path));
      });
    return this.#inStaging((staged) => this.#dataChanges.run(() => moveTo(staged)));
  }

  /** Runs `work` with a new directory that only the agent may enter, and removes it afterwards. */
  async #inStaging(work: (staged: string) => Promise<void>): Promise<void> {
    const staged = join(this.#staging, randomUUID());
    this.#staged.add(staged);
    try {
      await disk.makeFolder(staged);
      await work(staged);
    } finally {
      await disk.remove(staged).catch((error) => {
        this.#dependencies.log.warn(`cannot remove ${staged}, retrying later`, { error });
      });
      this.#staged.delete(staged);
    }
  }
}

async function writeBoundary(path: string): Promise<void> {
  await writeTextFile(disk, path, "{}\n", { durable: true });
  await allowReading(path);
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

async function* chunksOf(file: DiskFile): AsyncGenerator<Uint8Array> {
  for (let position = 0; ; ) {
    const buffer = Buffer.allocUnsafe(64 * 1024);
    const length = await file.read(buffer, position);
    if (length === 0) return;
    position += length;
    yield buffer.subarray(0, length);
  }
}
