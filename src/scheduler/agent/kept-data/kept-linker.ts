// Moves data from releases into kept/, and links releases to it. One rule decides what the data is:
//
//     If a program replaces the link to a kept path with a file or directory of its own, that
//     replacement is the data. It moves into kept/ before a process starts in another release and
//     before its release is removed, and the previous contents are rescued.
//
// A link suits a SQLite database, because of how SQLite's Unix layer opens one (os_unix.c). It
// resolves every link in the path, even a dangling one, and creates the database, its rollback
// journal and its WAL at the resolved path. All releases therefore share them.
//
// An open connection keeps the path that it has resolved. If its database were moved and linked, it
// would not notice, because `fileHasMoved` follows the link and finds the same inode. It would then
// use another journal or WAL than newer connections, which corrupts the database. So a file moves
// only while all processes that share it are stopped, and always together with its journals. The
// one move that stops nothing is the first of a directory within one mount, because the old and the
// new path then lead to the same journal.
//
// A takeover has these steps, each of which is durable before the next begins:
//
// 1. Older replacements in other releases leave the ledger, and are rescued.
// 2. The entry's contents move to a rescue directory. The entry stays, as it may be a mount point.
// 3. The replacement is duplicated into the entry.
// 4. One rename removes the replacement, and the link returns.
//
// Until step 4 the replacement is intact, and the inventory names it as the data. After a crash or
// on a full disk, the takeover therefore starts again from step 1, and needs no journal. Any other
// first move of a path is a takeover too, from a release that the ledger lists for that purpose.

import { basename, dirname, join, relative } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { errorText } from "../../../base/error-text.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { platform } from "../../../io/platform/platform.ts";
import {
  findEntry,
  type KeptInventory,
  type KeptPath,
  statBelow,
} from "../../shared/kept-data/kept-inventory.ts";
import { entryName, keptFolder, listContents } from "../../shared/kept-data/kept-layout.ts";
import { type LinkLedger, writeLedger } from "../../shared/kept-data/link-ledger.ts";
import {
  cloneContents,
  cloneEntry,
  moveEntries,
  moveEntry,
  withDurableParents,
} from "../../shared/kept-data/move-entries.ts";
import {
  findWritten,
  type InstalledRelease,
  isWithin,
  journalSuffixes,
  mergeWritten,
} from "../../shared/kept-data/written-files.ts";
import { isFileName } from "../../shared/model/kept-data.ts";
import { type KeptNotices, typeName } from "./kept-notices.ts";

export interface KeptLinkerOptions {
  readonly dataFolder: string;
  readonly worker: string;
  readonly inventory: KeptInventory;
  /** A directory that only the agent can enter, and that the caller removes afterwards. */
  readonly trash: string;
}

export interface KeptLinkerDependencies {
  readonly disk: TreeDisk;
  readonly notices: KeptNotices;
  /** Stops all processes that share the data, until the caller has finished with the linker. */
  readonly pause: () => Promise<void>;
  /** Rejects if a volume has been unmounted since the inventory was taken. */
  readonly requireMounted: () => Promise<void>;
}

type Entry = Pick<KeptPath, "path" | "name" | "isFile" | "directory">;

/** One series of changes to a worker's data. No other may overlap with it. */
export class KeptLinker {
  readonly #options: KeptLinkerOptions;
  readonly #dependencies: KeptLinkerDependencies;
  readonly #disk: TreeDisk;
  readonly #folder: string;
  readonly #entries: Map<string, Entry>;
  #ledger: LinkLedger;
  #trashed = 0;

  constructor(options: KeptLinkerOptions, dependencies: KeptLinkerDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#disk = dependencies.disk;
    this.#folder = keptFolder(options.dataFolder, options.worker);
    this.#entries = new Map(options.inventory.paths.map((it) => [it.path, it]));
    this.#ledger = options.inventory.ledger;
  }

  /** Makes the newest replacement the kept data. The inventory must postdate the last process. */
  async takeOver(kept: KeptPath): Promise<void> {
    const [{ path, replacements }, { worker }] = [kept, this.#options];
    const [source, ...older] = replacements;
    if (!source) return;
    await naming(path, async () => {
      await this.#changeLedger((ledger) => {
        for (const { key } of older) setLinked(ledger, key, path, false);
        ledger.replacing = [...new Set([...ledger.replacing, ...replacements.map((it) => it.key)])];
      });
      for (const { release } of older) {
        const notice = `has replaced ${path} in two releases. The older copy stays`;
        const aside = await this.#dependencies.notices.startRescue(worker, release, notice);
        await this.#disk.withEntry(release, path, (entry) => this.#swap(entry, kept, aside));
      }
      await this.#rescueContents(kept);
      const name = entryName(path, source.isFile);
      if (name !== kept.name) {
        await this.#disk.rename(join(this.#folder, kept.name), join(this.#folder, name));
        await syncFolderIfPossible(this.#disk, this.#folder);
      }
      await this.#fill(await this.#register(path), source.release);
    });
  }

  /**
   * Starts to keep `path`, with the contents of the first source in which the worker has written to
   * it, or else with those of the code. The running code's files win over those of `release`, whose
   * deploy may yet fail. `asFile` is the type that the owner has declared, if any.
   */
  async adopt(
    path: string,
    release: InstalledRelease,
    sources: readonly InstalledRelease[],
    asFile?: boolean,
  ) {
    const disk = this.#disk;
    const findWriters = async () => {
      const found = await Promise.all(sources.map((source) => findWritten(disk, source, path)));
      return sources.filter((_, at) => found[at]?.length);
    };
    const running = sources.filter((it) => it.isInUse && it.path !== release.path);
    const findSource = (writers: readonly InstalledRelease[]) =>
      findCopy(disk, [...writers, ...running, release], path);
    await naming(path, async () => {
      for (const it of [release, ...running]) await requireLinkable(disk, it.path, path);
      let writers = await findWriters();
      let copy = await findSource(writers);
      const prepared = await findEntry(disk, this.#folder, path);
      const example = copy ?? (await findCopy(disk, sources, path));
      if (copy && asFile === !copy.isFile)
        throw new Error(
          `it is declared as a ${typeName(asFile)}, but ${join(copy.release.path, path)} is a ${typeName(copy.isFile)}. Correct its type in \`keep\``,
        );
      const known = asFile ?? example?.isFile ?? prepared?.isFile;
      const isFile = known ?? isFileName(path);
      if (isFile && !platform.hasFileLinks)
        throw new Error("this system can keep only directories");
      const target = join(this.#folder, entryName(path, isFile));
      if (prepared ? prepared.isFile !== isFile : await disk.statEntry(target))
        throw new Error(`${prepared?.directory ?? target} is in the way. Move it elsewhere`);
      const canRename = !isFile && !prepared && (await this.#isOnSameMount(release));
      if (isFile || (copy && !canRename)) {
        await this.#dependencies.pause();
        // The processes may have written more while they stopped.
        writers = await findWriters();
        copy = await findSource(writers);
      }
      // Nothing shows yet whether these programs save the file by renaming.
      if (isFile)
        await this.#noteReplacing(running.map((it) => relative(this.#options.dataFolder, it.path)));
      const source = copy?.isFile === isFile ? copy.release : undefined;
      await this.#create(path, target, source, canRename);
      if (known === undefined)
        await this.#dependencies.notices.noteGuessedType(this.#options.worker, path, isFile);
      if (isFile) return;
      const { directory } = await this.#register(path);
      if (writers.length === 0 && source && source !== release)
        await addMissing(disk, release, path, directory);
      for (const other of writers.filter((it) => it !== source)) {
        if (await mergeWritten(disk, other, path, directory).catch(() => false)) continue;
        this.#dependencies.notices.warn(
          this.#options.worker,
          `has older files in ${join(other.path, path)} that --keep cannot merge with the newer ones. They will be deleted: stop the worker and copy those that you need to ${target}`,
        );
      }
    });
  }

  /**
   * Turns a kept directory into a kept file or the reverse, and returns true. A path with data stays
   * as it is. So does one that `isFilled` in the store's record, because it would count as missing.
   * The caller must link the releases again. After a crash, the next start of each one does that.
   */
  async changeType(kept: KeptPath, isFilled: boolean): Promise<boolean> {
    const [disk, { worker }, { path, isFile }] = [this.#disk, this.#options, kept];
    const isEmpty = async () => (await listContents(disk, kept.directory)).length === 0;
    if (!isFilled && !kept.replacement && (await isEmpty())) {
      await naming(path, async () => {
        if (!isFile && !platform.hasFileLinks)
          throw new Error("this system can keep only directories");
        await this.#dependencies.pause();
        // The processes may have written to it while they stopped.
        if (!(await isEmpty())) return;
        await disk.rename(
          join(this.#folder, kept.name),
          join(this.#folder, entryName(path, !isFile)),
        );
        await syncFolderIfPossible(disk, this.#folder);
      });
      if ((await this.#register(path)).isFile !== isFile) return true;
    }
    this.#dependencies.notices.warn(
      worker,
      `keeps ${path} as a ${typeName(isFile)}, although it is declared as a ${typeName(!isFile)}, because it has data. Correct the declaration, or give the ${typeName(!isFile)} another path`,
    );
    return false;
  }

  /**
   * Links every kept path into the release, except where it has a replacement. A path that `keep`
   * does not name may be left over from a failed deploy, and is skipped if it cannot be linked.
   */
  async link(release: InstalledRelease, keep: readonly string[]): Promise<void> {
    const key = relative(this.#options.dataFolder, release.path);
    const all = [...this.#entries.values()].sort((a, b) => a.path.length - b.path.length);
    const linked: string[] = [];
    for (const kept of all) {
      const { path } = kept;
      const outer = all.findLast((it) => it !== kept && isWithin(path, it.path));
      const [root, inner] = outer
        ? [outer.directory, path.slice(outer.path.length + 1)]
        : [release.path, path];
      if (!keep.includes(path) && !(await isLinkable(this.#disk, root, inner))) {
        const text = `cannot link the kept ${path} into its release, where the path leads through a link or a file. The data stays in ${kept.directory}`;
        this.#dependencies.notices.warn(this.#options.worker, text);
        continue;
      }
      const misplaced = join(this.#folder, entryName(path, false));
      if (kept.isFile && (await this.#disk.statEntry(misplaced))?.isFile()) {
        const text = `does not use ${misplaced}. Its ${path} is ${this.#targetOf(kept)}. To import a file, run \`portal run 'cat > new && mv new ${path}' < FILE\` and restart it`;
        this.#dependencies.notices.warn(this.#options.worker, text);
      }
      // A replacement inside another kept directory is kept as a part of that one.
      const isLinked = outer !== undefined || this.#ledger.releases[key]?.includes(path) === true;
      await naming(path, async () => {
        await this.#disk.makePrivate(kept.directory);
        await withDurableParents(this.#disk, root, inner, (it) =>
          this.#linkAt(it, kept, release, isLinked),
        );
      });
      if (!outer) linked.push(path);
    }
    await this.#changeLedger((ledger) => {
      for (const path of linked) setLinked(ledger, key, path, true);
    });
  }

  async #linkAt(entry: string, kept: Entry, release: InstalledRelease, wasLinked: boolean) {
    const [disk, { worker }, { notices }] = [this.#disk, this.#options, this.#dependencies];
    const stats = await disk.statEntry(entry);
    if (!stats?.isFile() && !stats?.isDirectory()) return this.#swap(entry, kept);
    if (wasLinked) return;
    // Release 0.4.0 was interrupted while it adopted the file, if both names lead to it.
    const own = kept.isFile ? await disk.statEntry(this.#targetOf(kept)) : undefined;
    if (own?.ino === stats.ino && own.dev === stats.dev) return this.#swap(entry, kept);
    const shown = kept.isFile ? kept.path : `${kept.path}/`;
    if ((await findWritten(disk, release, kept.path)).length > 0)
      return this.#swap(entry, kept, await notices.startUnkeptRescue(worker, release, [shown]));
    const example = stats.isFile() ? kept.path : await findExample(disk, entry, kept.path);
    await this.#swap(entry, kept);
    if (example !== undefined) await notices.warnOfIgnored(worker, shown, example);
  }

  /** Durably makes `entry` the link. Its present contents go to `aside`, or are discarded. */
  async #swap(entry: string, kept: Entry, aside?: string): Promise<void> {
    const [disk, target] = [this.#disk, this.#targetOf(kept)];
    const stats = await disk.statEntry(entry);
    const journals = [];
    for (const suffix of kept.isFile || stats?.isFile() ? journalSuffixes : [])
      if (await disk.statEntry(entry + suffix)) journals.push(suffix);
    let moveTo = stats && join(this.#options.trash, String(this.#trashed++));
    if (aside !== undefined) {
      const saved = join(aside, entryName(kept.path, false));
      if (stats?.isDirectory()) moveTo = saved;
      else for (const it of ["", ...journals]) await cloneEntry(disk, entry + it, saved + it);
      await syncFolderIfPossible(disk, aside);
    }
    if (!(await disk.isLinkTo(entry, target))) disk.replaceWithLink(entry, target, moveTo);
    await syncFolderIfPossible(disk, dirname(entry));
    // These journals would be applied to the next database that replaces the link.
    for (const suffix of journals) await disk.removeTree(entry + suffix);
    if (journals.length > 0) await syncFolderIfPossible(disk, dirname(entry));
  }

  /** Creates the entry `target` with the data of `source`. A failure leaves the path unkept. */
  async #create(
    path: string,
    target: string,
    source: InstalledRelease | undefined,
    canRename: boolean,
  ) {
    const [disk, { dataFolder }] = [this.#disk, this.#options];
    const isPrepared = await disk.exists(target);
    const list = (isKept: boolean, from?: InstalledRelease) =>
      this.#changeLedger((ledger) => {
        ledger.paths = [...ledger.paths.filter((it) => it !== path), ...(isKept ? [path] : [])];
        for (const key of Object.keys(ledger.releases)) setLinked(ledger, key, path, false);
        if (from) setLinked(ledger, relative(dataFolder, from.path), path, true);
      });
    await list(true, source);
    if (source && canRename) {
      await disk.withEntry(source.path, path, async (entry) => {
        disk.replaceWithLink(entry, target, target);
        await syncFolderIfPossible(disk, this.#folder);
        await syncFolderIfPossible(disk, dirname(entry));
      });
      return;
    }
    try {
      await makeDurableFolder(disk, target, this.#folder).catch((it) =>
        this.#failIn(this.#folder, it),
      );
      const kept = await this.#register(path);
      if (source) await this.#fill(kept, source.path);
    } catch (error) {
      // Once the source has left its release, the entry has the only copy.
      if (source && !(await findCopy(disk, [source], path))) throw error;
      this.#entries.delete(path);
      if (!isPrepared) await disk.removeTree(target);
      await list(false);
      throw error;
    }
  }

  async #rescueContents(kept: Entry): Promise<void> {
    const [disk, { path, directory }] = [this.#disk, kept];
    const names = await listContents(disk, directory);
    if (names.length === 0) return;
    const isDatabase = await disk.startsWith(join(directory, basename(path)), "SQLite format 3\0");
    const kind = !kept.isFile ? "directory" : isDatabase ? "database" : "file";
    const remedy =
      kind === "file"
        ? " Updates stop it first, unless it saves into a kept directory instead."
        : "";
    const notice = `now keeps the ${kept.isFile ? "file" : kind} that replaced ${path}.${remedy} The previous ${kind} stays`;
    // A program may save a file by renaming all the time, which must not displace other rescues.
    const suffix = kind === "file" ? "@replaced" : "";
    const { notices } = this.#dependencies;
    const aside = await notices.startRescue(this.#options.worker, directory, notice, suffix);
    await makeDurableFolder(disk, join(aside, kept.name), aside);
    await moveEntries(disk, directory, names, join(aside, kept.name));
  }

  /** Duplicates the release's file or directory into the empty entry, and then links to that. */
  async #fill(kept: Entry, release: string): Promise<void> {
    const [disk, { directory }] = [this.#disk, kept];
    // A later change of owner must not apply to a file of root that the program has linked here.
    const owner = await disk.statEntry(release);
    if (owner) await disk.transferTree(directory, owner);
    await disk.withEntry(release, kept.path, async (entry) => {
      try {
        const file = join(directory, basename(kept.path));
        if (!kept.isFile) await cloneContents(disk, entry, directory);
        else
          for (const it of [...journalSuffixes, ""]) await cloneEntry(disk, entry + it, file + it);
        await syncFolderIfPossible(disk, directory);
        // The original must stay if the copy is on a bare mount point, where the volume would hide it.
        await this.#dependencies.requireMounted();
      } catch (error) {
        for (const it of await listContents(disk, directory))
          await disk.removeTree(join(directory, it));
        return this.#failIn(directory, error);
      }
      await this.#swap(entry, kept);
    });
  }

  /** Rejects with the error of a write in `directory`. Two disks are involved, so it names a full one. */
  async #failIn(directory: string, error: unknown): Promise<never> {
    if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
    const full = await this.#disk.mountOf((await this.#disk.realPath(directory)) ?? directory);
    throw new Error(`the disk at ${full} is full (ENOSPC). Free space on it`, { cause: error });
  }

  #noteReplacing(keys: readonly string[]): Promise<void> {
    return this.#changeLedger((ledger) => {
      ledger.replacing = [...new Set([...ledger.replacing, ...keys])];
    });
  }

  async #register(path: string): Promise<Entry> {
    const entry = await findEntry(this.#disk, this.#folder, path);
    if (!entry) throw new Error(`it has disappeared from ${this.#folder}`);
    this.#entries.set(path, entry);
    return entry;
  }

  #targetOf(kept: Entry): string {
    return linkTarget(this.#folder, kept);
  }

  async #isOnSameMount(release: InstalledRelease): Promise<boolean> {
    const mountOf = async (it: string) => this.#disk.mountOf((await this.#disk.realPath(it)) ?? it);
    return (await mountOf(release.path)) === (await mountOf(this.#folder));
  }

  /** Writes nothing unless `edit` changes the ledger, so that a worker can start on a full disk. */
  async #changeLedger(edit: (ledger: LinkLedger) => void): Promise<void> {
    const { dataFolder, worker } = this.#options;
    const next = structuredClone(this.#ledger);
    edit(next);
    if (isDeepStrictEqual(next, this.#ledger)) return;
    for (const [key, linked] of Object.entries(next.releases)) {
      if (!(await this.#disk.exists(join(dataFolder, key)))) delete next.releases[key];
      else next.paths = [...new Set([...next.paths, ...linked])];
    }
    for (const key of next.replacing) {
      if (!(await this.#disk.exists(join(dataFolder, key))))
        next.replacing = next.replacing.filter((it) => it !== key);
    }
    await writeLedger(this.#disk, dataFolder, worker, next);
    this.#ledger = next;
  }
}

/** Returns the target of a release's link to a kept path. `folder` comes from `keptFolder`. */
export function linkTarget(folder: string, { path, name, isFile }: Entry): string {
  return isFile ? join(folder, name, basename(path)) : join(folder, name);
}

function setLinked({ releases }: LinkLedger, key: string, path: string, isLinked: boolean): void {
  const paths = releases[key] ?? [];
  if (paths.includes(path) === isLinked) return;
  releases[key] = isLinked ? [...paths, path] : paths.filter((it) => it !== path);
}

async function naming(path: string, work: () => Promise<void>): Promise<void> {
  await work().catch((error) => {
    throw new Error(`cannot keep ${path}: ${errorText(error)}`, { cause: error });
  });
}

/** Whether every existing parent of `path` is a directory. */
async function isLinkable(disk: TreeDisk, root: string, path: string): Promise<boolean> {
  const parent = dirname(path);
  if (parent === ".") return true;
  return (await statBelow(disk, root, parent))?.isDirectory() ?? isLinkable(disk, root, parent);
}

async function requireLinkable(disk: TreeDisk, root: string, path: string): Promise<void> {
  if (!(await isLinkable(disk, root, path)))
    throw new Error("the path leads through a link or a file");
}

/** Returns the first release that has a file or directory at `path`. */
async function findCopy(disk: TreeDisk, releases: readonly InstalledRelease[], path: string) {
  for (const release of releases) {
    const stats = await statBelow(disk, release.path, path);
    if (stats?.isFile() || stats?.isDirectory()) return { release, isFile: stats.isFile() };
  }
  return undefined;
}

/** Returns the path of a visible file in the directory `entry`, which the user knows as `path`. */
async function findExample(disk: TreeDisk, entry: string, path: string) {
  let example: string | undefined;
  await disk.walkTree(entry, (name, stats) => {
    if (example !== undefined || basename(name).startsWith(".")) return false;
    if (stats.isFile()) example = `${path}/${name}`;
    return true;
  });
  return example;
}

/** Moves the entries below the path `below` that the directory `target` lacks into it. */
function addMissing(disk: TreeDisk, release: InstalledRelease, below: string, target: string) {
  return disk.walkTree(release.path, (name, _, entry) => {
    if (!name.startsWith(`${below}/`)) return isWithin(below, name);
    return withDurableParents(disk, target, name.slice(below.length + 1), async (to) => {
      const present = await disk.statEntry(to);
      if (!present) await moveEntry(disk, entry, to);
      return present?.isDirectory() === true;
    });
  });
}
