// The layout of releases in an agent's data directory.
//
//     releases/WORKER/ID/   a release, shared by the worker's instances on this agent
//     installed/WORKER@ID   the mark of a release, last written when it became complete
//     carried/WORKER@ID     lists the assets that the release has from other releases
//     staging/              downloads, and directories that are being unpacked or removed
//
// Invariant: a directory under releases/ is complete unless its mark says otherwise. It is moved
// there only when it is durable, and it is moved away before it is removed. A build runs after the
// move, because its output may contain absolute paths. Whatever a crash leaves in staging/ is
// removed later.

import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import type { DiskFile } from "../../../io/disk/disk.ts";
import type { DiskReserve } from "../../../io/disk/disk-reserve.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { withFile } from "../../../io/disk/with-file.ts";
import type { CarriedAsset, InstalledRelease } from "../../shared/kept-data/written-files.ts";
import { type Artifact, artifactLimits, releaseId } from "../../shared/model/artifact.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import type { ReleaseSystem } from "../kept-data/release-system.ts";
import { estimateInstallation } from "./compat/estimate-installation.ts";
import { fetchArtifact } from "./fetch-artifact.ts";

const incomplete = "incomplete\n";

export interface ReleaseFilesDependencies extends StoreDependencies<"readKeys">, ReleaseSystem {
  readonly reserve?: DiskReserve;
}

export class ReleaseFiles {
  readonly #disk: TreeDisk;
  readonly #root: string;
  readonly #staging: string;
  readonly #dependencies: ReleaseFilesDependencies;
  /** The paths in staging/ that this process is working on. */
  readonly #staged = new Set<string>();
  /** Orders the moves into and out of releases/, and the checks that they depend on. */
  readonly #moves = new SerialQueue();

  constructor(root: string, dependencies: ReleaseFilesDependencies) {
    this.#disk = dependencies.disk;
    this.#root = root;
    this.#staging = join(dirname(root), "staging");
    this.#dependencies = dependencies;
  }

  /** Waits for a removal that is in progress. */
  isComplete(path: string): Promise<boolean> {
    return this.#moves.run(() => this.#isComplete(path));
  }

  markComplete(path: string): Promise<void> {
    return this.#write(this.#fileOf("installed", path), "complete\n");
  }

  hasCarried(path: string): Promise<boolean> {
    return this.#disk.exists(this.#fileOf("carried", path));
  }

  /** Saves the changes that `change` makes to `carried`, even if it rejects. It can also save earlier. */
  async changeCarried(
    { path, carried }: InstalledRelease,
    change: (save: () => Promise<void>) => Promise<void>,
  ): Promise<void> {
    const format = () => JSON.stringify(Object.fromEntries(carried));
    let saved = format();
    const save = async () => {
      if (format() !== saved) await this.#write(this.#fileOf("carried", path), format());
      saved = format();
    };
    await change(save).finally(save);
  }

  /** Moves a release into `staged`, unless `prepare` returns false or has moved it elsewhere. */
  moveAway(path: string, staged: string, prepare: () => Promise<boolean>): Promise<void> {
    return this.#moves.run(async () => {
      if (!(await prepare())) return;
      if (await this.#disk.exists(path)) await this.#disk.rename(path, join(staged, "release"));
      // Otherwise a power failure could bring the release back with some of its files removed.
      await syncFolderIfPossible(this.#disk, dirname(path));
      await this.#disk.remove(this.#fileOf("carried", path));
      await this.#disk.remove(this.#fileOf("installed", path));
      if ((await this.#disk.list(dirname(path))).length === 0)
        await this.#disk.remove(dirname(path));
    });
  }

  async clearStaging(): Promise<void> {
    for (const name of await this.#disk.list(this.#staging)) {
      const path = join(this.#staging, name);
      // A tree that cannot be removed must not keep the others on the disk.
      if (!this.#staged.has(path)) await this.#disk.removeTree(path).catch(() => undefined);
    }
  }

  /** Returns undefined unless the release is complete. */
  async describe(path: string, isInUse: boolean): Promise<InstalledRelease | undefined> {
    if (!(await this.#isComplete(path))) return undefined;
    const mark = this.#fileOf("installed", path);
    const installedAt =
      (await this.#disk.modifiedAt?.(mark)) ?? (await estimateInstallation(this.#disk, path));
    const saved =
      parseJsonObject(await readTextFile(this.#disk, this.#fileOf("carried", path))) ?? {};
    const carried = new Map(Object.entries(saved as Record<string, CarriedAsset>));
    // Only a copy that preserves times, as tar and `cp -a` make, is younger than its last change.
    const isCopied = ((await this.#disk.createdAt?.(mark)) ?? 0) > installedAt;
    return { path, installedAt, isInUse, carried, isCopied };
  }

  #fileOf(kind: "installed" | "carried", path: string): string {
    return join(dirname(this.#root), kind, `${basename(dirname(path))}@${basename(path)}`);
  }

  async #write(file: string, text: string): Promise<void> {
    await makeDurableFolder(this.#disk, dirname(file), dirname(this.#root));
    await writeTextFile(this.#disk, file, text, { durable: true });
  }

  /** A release that an earlier version installed has no mark. */
  async #isComplete(path: string): Promise<boolean> {
    return (
      (await this.#disk.exists(path)) &&
      (await readTextFile(this.#disk, this.#fileOf("installed", path))) !== incomplete
    );
  }

  /** Fetches and unpacks a release, which stays incomplete until `markComplete`. */
  async unpack(
    { worker, artifact, user }: { worker: string; artifact: Artifact; user: string | undefined },
    staged: string,
    path: string,
    signal: AbortSignal,
  ): Promise<void> {
    const { findUser, unpackArchive } = this.#dependencies;
    const { uid, gid } = user === undefined ? {} : await findUser(user);
    const owner = uid === undefined || gid === undefined ? undefined : { uid, gid };
    const unpacked = join(staged, "release");
    await withFile(this.#disk, join(staged, "archive"), "create-exclusive", async (file) => {
      await fetchArtifact(artifact, file, signal, this.#dependencies);
      await unpackArchive(chunksOf(file), unpacked, { ...artifactLimits, owner, signal });
    });
    await this.#moves.run(async () => {
      signal.throwIfAborted();
      // Node searches upwards for a package.json. Without this one, a project that contains the data
      // directory would decide whether a release's .js files are ES modules.
      const boundary = join(dirname(this.#root), "package.json");
      if (!(await this.#disk.exists(boundary))) await writeBoundary(this.#disk, boundary);
      await makeDurableFolder(this.#disk, dirname(path), dirname(this.#root));
      await this.#write(this.#fileOf("installed", path), incomplete);
      if (await this.#disk.exists(path)) await this.#disk.rename(path, join(staged, "incomplete"));
      await this.#disk.rename(unpacked, path);
      await syncFolderIfPossible(this.#disk, dirname(path));
    });
    this.#dependencies.log.info(`installed release ${releaseId(artifact)} of ${worker}`);
  }

  /** Runs `work` with a new directory that only the agent may enter, and removes it afterwards. */
  async inStaging(work: (staged: string) => Promise<void>): Promise<void> {
    const staged = join(this.#staging, this.#dependencies.randomId());
    this.#staged.add(staged);
    try {
      // An installed release needs this directory too, whenever its kept data is checked.
      await (this.#dependencies.reserve?.disk ?? this.#disk).makeFolder(staged);
      await work(staged);
    } finally {
      await this.#disk.removeTree(staged).catch((error) => {
        this.#dependencies.log.warn(`cannot remove ${staged}, retrying later`, { error });
      });
      this.#staged.delete(staged);
    }
  }
}

async function writeBoundary(disk: TreeDisk, path: string): Promise<void> {
  await writeTextFile(disk, path, "{}\n", { durable: true });
  await disk.allowReading(path);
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
