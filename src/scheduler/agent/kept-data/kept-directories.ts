// Connects the releases on one agent to the data of their workers, and saves the files that a worker
// has written elsewhere in a release.
//
// Every release of a worker links to all of its kept paths, whatever its generation's `keep` says.
// A rollback therefore never hides data. data-contracts.ts decides whether the data may be used, and
// kept-linker.ts moves and links the files.

import { dirname, join, relative } from "node:path";
import { syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { type KeptInventory, statBelow } from "../../shared/kept-data/kept-inventory.ts";
import { keptFolder } from "../../shared/kept-data/kept-layout.ts";
import { listLedgers, readLedger, writeLedger } from "../../shared/kept-data/link-ledger.ts";
import { pruneRescued, rescueDays } from "../../shared/kept-data/rescue-folders.ts";
import {
  type InstalledRelease,
  isWithin,
  saveWritten,
} from "../../shared/kept-data/written-files.ts";
import { isDeclaredFile, type KeepTypes } from "../../shared/model/kept-data.ts";
import { findDataFirst } from "./compat/tolerated-files.ts";
import { DataContracts, type DataContractsOptions } from "./data-contracts.ts";
import { KeptLinker, linkTarget } from "./kept-linker.ts";
import { KeptNotices, type KeptNoticesDependencies } from "./kept-notices.ts";
import type { ReleaseSystem } from "./release-system.ts";
import { syncKeptLayout } from "./sync-kept-layout.ts";
import { transferKeptData } from "./transfer-kept-data.ts";

export interface KeptDirectoriesDependencies
  extends KeptNoticesDependencies,
    Pick<ReleaseSystem, "admitOnly"> {}

export interface ChangeOptions {
  /** A directory that only the agent can enter, and that the caller removes afterwards. */
  readonly trash: string;
  /** Stops all processes that share the data, until the caller has finished. */
  readonly pause: () => Promise<void>;
}

export interface LinkOptions extends ChangeOptions {
  /** Returns the releases from which new paths are taken, best first. */
  readonly sources: () => Promise<readonly InstalledRelease[]>;
  /** The users of all releases that share the data. */
  readonly users: readonly (string | undefined)[];
  readonly types?: KeepTypes | undefined;
}

export class KeptDirectories {
  readonly contracts: DataContracts;
  readonly #disk: TreeDisk;
  readonly #options: DataContractsOptions;
  readonly #dependencies: KeptDirectoriesDependencies;
  readonly #notices: KeptNotices;

  constructor(options: DataContractsOptions, dependencies: KeptDirectoriesDependencies) {
    this.#disk = dependencies.disk;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#notices = new KeptNotices(options, dependencies);
    this.contracts = new DataContracts(options, { ...dependencies, notices: this.#notices });
  }

  /** Returns the workers to whose data a release has been linked. */
  listOwners(): Promise<string[]> {
    return listLedgers(this.#disk, this.#options.dataFolder);
  }

  /** Returns the worker's kept paths that are on disk. */
  async list(worker: string): Promise<string[]> {
    const { paths } = await this.contracts.exclusively(worker, () =>
      this.contracts.inspect(worker),
    );
    return paths.map(({ path }) => path);
  }

  /**
   * Compares a release with the data. Rejects with an UnavailableDataError if no process may use that.
   * `replacing` lists the releases in which the program has replaced a link, now or earlier.
   */
  check(worker: string, release: string, keep: readonly string[]) {
    return this.contracts.exclusively(worker, async () => {
      const { dataFolder } = this.#options;
      const { paths, ledger } = await this.contracts.require(worker, keep);
      const linked = ledger.releases[relative(dataFolder, release)] ?? [];
      const owner = paths.length > 0 ? await this.#disk.statEntry(release) : undefined;
      let isLinked = findNew(keep, paths).length === 0;
      for (const kept of paths) {
        const target = linkTarget(keptFolder(dataFolder, worker), kept);
        isLinked &&=
          linked.includes(kept.path) &&
          (await this.#disk.isLinkTo(join(release, kept.path), target)) &&
          (await this.#disk.statEntry(kept.directory))?.uid === owner?.uid;
      }
      const replaced = paths.flatMap((it) => it.replacements.map(({ key }) => key));
      const pathsOf = (all: string[]) => all.map((key) => join(dataFolder, key));
      return {
        isEmpty: paths.length + keep.length === 0,
        isLinked,
        replaced: pathsOf(replaced),
        replacing: pathsOf([...replaced, ...ledger.replacing]),
      };
    });
  }

  /** Starts to keep the paths of `keep` that are new, and links all kept paths into the release. */
  link(worker: string, keep: readonly string[], release: InstalledRelease, options: LinkOptions) {
    return this.contracts.exclusively(worker, async () => {
      const inventory = await this.contracts.require(worker, keep);
      const added = findNew(keep, inventory.paths);
      const folder = keptFolder(this.#options.dataFolder, worker);
      if (added.length > 0) await this.#disk.makeFolder(folder);
      await syncKeptLayout(this.#disk, this.#options.dataFolder, worker);
      await this.#disk.allowTraversal(dirname(folder));
      await this.#dependencies.admitOnly(folder, options.users);
      const linker = this.#createLinker(worker, inventory, options);
      const filled = this.contracts.recordOf(worker)?.filled?.map(({ path }) => path) ?? [];
      let hasNewType = false;
      for (const kept of inventory.paths) {
        if (!keep.includes(kept.path) || isDeclaredFile(options.types, kept.path) !== !kept.isFile)
          continue;
        if (await linker.changeType(kept, filled.includes(kept.path))) hasNewType = true;
      }
      await linker.link(release, keep);
      if (added.length === 0 && !hasNewType) return;
      const sources = await options.sources();
      // A new directory must contain the links to the kept paths inside it, and no copies of them.
      if (inventory.paths.some(({ path }) => added.some((outer) => isWithin(path, outer))))
        for (const source of sources) await linker.link(source, []);
      for (const path of added)
        await linker.adopt(path, release, sources, isDeclaredFile(options.types, path));
      await linker.link(release, keep);
      // The release that is being replaced needs the links too, because it still receives data.
      for (const source of sources) if (source.isInUse) await linker.link(source, []);
    });
  }

  /** Moves every replacement of a link into kept/. It calls `pause` only if there is one. */
  takeOver(worker: string, options: ChangeOptions): Promise<void> {
    return this.contracts.exclusively(worker, async () => {
      const inspect = () =>
        this.contracts.recordOf(worker)
          ? this.contracts.require(worker)
          : this.contracts.inspect(worker);
      if (!(await inspect()).paths.some((it) => it.replacement)) return;
      await options.pause();
      // The processes may have saved again while they stopped.
      const inventory = await inspect();
      await syncKeptLayout(this.#disk, this.#options.dataFolder, worker);
      const linker = this.#createLinker(worker, inventory, options);
      for (const kept of inventory.paths) await linker.takeOver(kept);
    });
  }

  /** Returns the workers whose newest data is a replacement in a release of `worker`. */
  async findOwnersIn(worker: string, release: string): Promise<string[]> {
    const { dataFolder } = this.#options;
    const key = relative(dataFolder, release);
    const owners = [];
    for (const owner of new Set([worker, ...(await listLedgers(this.#disk, dataFolder))])) {
      const ledger = await readLedger(this.#disk, dataFolder, owner);
      if (ledger && !ledger.releases[key]) continue;
      const inventory = await this.contracts.exclusively(owner, () =>
        this.contracts.inspect(owner),
      );
      const known = [...inventory.missing, ...inventory.paths.map(({ path }) => path)];
      for (const path of inventory.ledger.releases[key] ?? []) {
        const stats = known.includes(path) && (await statBelow(this.#disk, release, path));
        if (stats && (stats.isFile() || stats.isDirectory())) owners.push(owner);
      }
    }
    return [...new Set(owners)];
  }

  /** Call it before a release is unpacked, so that its files do not pass for replacements. */
  async forgetRelease(release: string): Promise<void> {
    const { dataFolder } = this.#options;
    const key = relative(dataFolder, release);
    const read = (worker: string) => readLedger(this.#disk, dataFolder, worker);
    for (const worker of await listLedgers(this.#disk, dataFolder)) {
      if (!(await read(worker))?.releases[key]) continue;
      await this.contracts.exclusively(worker, async () => {
        const ledger = await read(worker);
        delete ledger?.releases[key];
        await writeLedger(this.#disk, dataFolder, worker, ledger);
      });
    }
  }

  /** Gives the worker's data to the owner of a release. */
  giveTo(worker: string, release: string): Promise<void> {
    return this.contracts.exclusively(worker, async () => {
      const owner = await this.#disk.statEntry(release);
      if (!owner || (await this.contracts.isBeingRestored(worker))) return;
      const inventory = await this.contracts.inspect(worker);
      await transferKeptData(this.#disk, this.#options.dataFolder, worker, inventory, owner);
    });
  }

  /** Warns if the worker has written data into a release that is being replaced. */
  async warnOfWritten(worker: string, release: InstalledRelease): Promise<void> {
    const { names, data } = await findDataFirst(this.#disk, release);
    if (names.length === 0) return;
    // Keeping a directory of build output would freeze the code in it.
    const flags =
      data.map((name) => `--keep ${name.replace(/\/$/, "")}`).join(" ") || "--keep PATH";
    this.#notices.warn(
      worker,
      `has written files that the new release does not have (${names.join(", ")}). They are in ${release.path}, and will be rescued for up to ${rescueDays} days when that is removed: deploy with ${flags} to carry data over, and list what may be lost in \`discard\``,
    );
  }

  /** Saves the worker's data from a release that is about to be removed. */
  async rescue(worker: string, release: InstalledRelease): Promise<void> {
    const [disk, notices] = [this.#disk, this.#notices];
    const found = await findDataFirst(disk, release).catch(() => undefined);
    if (found) {
      const isMinor = found.data.length === 0;
      const makeTarget = () => notices.startUnkeptRescue(worker, release, found.names, isMinor);
      return saveWritten(disk, release, makeTarget);
    }
    // A release with a locked or very deep directory would otherwise never leave the disk.
    const notice = "had a release that cannot be searched for data. All its files stay";
    const aside = await notices.startRescue(worker, release.path, notice);
    await disk.rename(release.path, join(aside, "release"));
    await syncFolderIfPossible(disk, aside);
  }

  pruneRescued(): Promise<void> {
    return pruneRescued(this.#disk, this.#options.dataFolder, this.#dependencies.clock.wallNow());
  }

  #createLinker(worker: string, inventory: KeptInventory, { trash, pause }: ChangeOptions) {
    const options = { dataFolder: this.#options.dataFolder, worker, inventory, trash };
    const requireMounted = async () => {
      const { unmounted } = await this.contracts.inspect(worker);
      const point = unmounted.find((it) => !inventory.unmounted.includes(it));
      if (point) throw new Error(`the volume at ${point} has been unmounted. Mount it again`);
    };
    const [disk, notices] = [this.#disk, this.#notices];
    return new KeptLinker(options, { disk, notices, pause, requireMounted });
  }
}

/** Returns the paths of `keep` that are neither kept nor inside another kept path. */
function findNew(keep: readonly string[], kept: KeptInventory["paths"]): string[] {
  const known = kept.map(({ path }) => path);
  const isCovered = (path: string) =>
    known.some((it) => isWithin(path, it)) || keep.some((it) => it !== path && isWithin(path, it));
  return [...new Set(keep)].filter((path) => !isCovered(path)).sort();
}
