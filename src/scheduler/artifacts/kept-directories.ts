// The data of workers on one agent.
//
//     kept/WORKER/PATH/       a kept directory, with "+" for each "/" of its path
//     kept/WORKER/PATH+/NAME  a kept file, in a directory of its own that has room for its journals
//     rescued/WORKER/TIME/    files that the worker wrote elsewhere in a release that is now gone
//
// Every release of a worker links to all of its kept directories, whatever its generation's `keep`
// says. A rollback therefore never hides data. Only the agent can write to kept/WORKER/, so a worker
// cannot replace a kept directory with a link. Only `isDeleting` in the store removes one.
//
// A link suits a SQLite database, because of how SQLite's Unix layer opens one (os_unix.c). It
// resolves every link in the path, even a dangling one, and creates the database, its rollback
// journal and its WAL at the resolved path. All releases therefore share them.
//
// An open connection keeps the path that it has resolved. If its database were moved and linked, it
// would not notice, because `fileHasMoved` follows the link and finds the same inode. It would then
// use another journal or WAL than newer connections, which corrupts the database. So a file is moved
// only while all processes that share it are stopped. A directory can move at any time, because the
// old and the new path then lead to the same journal.
//
// A program that renames a new file over the link leaves the kept file behind. That file stays in
// its release. The next update takes it over if it is a database, which a restore replaces once.
// Any other file may be replaced again during the update, so refuse-data-loss.ts refuses that.

import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { errorText } from "../../base/error-text.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../io/disk/durable-folder.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import type { TreeDisk } from "../../io/disk/tree-disk.ts";
import { platform } from "../../io/platform/platform.ts";
import type { EventWriter } from "../events/event-writer.ts";
import {
  type DataRecord,
  dataRecordSchema,
  describeMissingData,
  isFileName,
  unkeptEventKind,
} from "../model/kept-data.ts";
import { keys, prefixes } from "../model/keys.ts";
import { isName } from "../model/names.ts";
import { isApp } from "../model/processes.ts";
import { workerRecordSchema } from "../model/records.ts";
import { parseKnownPart, recordOf } from "../store/record.ts";
import { putJson, type StoreDependencies, unchangedEntry } from "../store/store.ts";
import { findDataFirst } from "./compat/tolerated-files.ts";
import type { ReleaseSystem } from "./release-system.ts";
import {
  findWritten,
  type InstalledRelease,
  isWithin,
  isWritten,
  journalSuffixes,
  mergeWritten,
  saveWritten,
} from "./written-files.ts";

export interface KeptDirectoriesOptions {
  readonly dataFolder: string;
  readonly agent: string;
  readonly identity: string;
}

export interface KeptDirectoriesDependencies
  extends StoreDependencies,
    Pick<ReleaseSystem, "disk" | "admitOnly"> {
  readonly events: Pick<EventWriter, "write">;
}

export interface LinkOptions {
  /** The releases from which new paths are taken, best first. */
  readonly sources: readonly InstalledRelease[];
  /** The users of all releases that share the data. */
  readonly users: readonly (string | undefined)[];
  /** A directory that only the agent can enter, and that the caller removes afterwards. */
  readonly trash: string;
  /** Stops all processes that share the data, until the caller has linked all their releases. */
  readonly pause: () => Promise<void>;
}

const rescueDays = 14;
/** Number of rescued directories of each worker. Beyond that, the oldest are removed early. */
const maxRescued = 10;

/** The caller must not let calls that change the same worker's files overlap. */
export class KeptDirectories {
  readonly #disk: TreeDisk;
  readonly #options: KeptDirectoriesOptions;
  readonly #dependencies: KeptDirectoriesDependencies;

  constructor(options: KeptDirectoriesOptions, dependencies: KeptDirectoriesDependencies) {
    this.#disk = dependencies.disk;
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Rejects if the data is elsewhere. A reinstalled agent inherits the orders of its name. */
  async requireHere(worker: string): Promise<void> {
    const [entry] = (await this.#dependencies.store.readKeys([keys.data(worker)])).entries;
    const record = entry && recordOf(dataRecordSchema, entry);
    if (!record || record.identity === this.#options.identity) return;
    throw new Error(describeMissingData(worker, record, "had another data directory"));
  }

  /** Returns the worker's kept paths. */
  async list(worker: string): Promise<string[]> {
    const names = await this.#disk.list(this.#folder("kept", worker));
    return names.map((name) => name.replace(/\+$/, "").replaceAll("+", "/"));
  }

  /**
   * Links `paths` into `release`. A path that is not kept yet is taken from the first source in
   * which the worker has written to it, or else from the code. The running code's files win over those
   * of the new code, whose deploy may yet fail. The code's other copies are discarded.
   */
  async link(
    worker: string,
    paths: readonly string[],
    release: InstalledRelease,
    options: LinkOptions,
  ): Promise<void> {
    const folder = this.#folder("kept", worker);
    await makeDurableFolder(this.#disk, folder, this.#options.dataFolder);
    await this.#disk.allowTraversal(dirname(folder));
    await this.#dependencies.admitOnly(folder, options.users);
    const known = await this.list(worker);
    const sorted = [...new Set(paths)].sort();
    for (const path of sorted) {
      const outer = sorted.find((other) => other !== path && isWithin(path, other));
      try {
        const isNew = !known.includes(path);
        if (isNew && outer !== undefined) continue;
        if (isNew) await this.#adopt(worker, path, release, options);
        const directory = join(folder, flatten(path));
        const isFile = await this.#disk.exists(`${directory}+`);
        await this.#disk.makePrivate(isFile ? `${directory}+` : directory);
        const target = isFile ? join(`${directory}+`, basename(path)) : directory;
        const root = outer === undefined ? release.path : join(folder, flatten(outer));
        const inner = path.slice(outer === undefined ? 0 : outer.length + 1);
        await this.#disk.withEntry(root, inner, async (entry) => {
          if (await this.#disk.isLinkTo(entry, target)) return;
          const [stats, kept] = await Promise.all([
            this.#disk.statEntry(entry),
            this.#disk.statEntry(target),
          ]);
          if (!stats) return this.#disk.replaceWithLink(entry, target);
          // The adoption of a file has been interrupted if both names lead to it.
          if (isFile && stats.ino === kept?.ino)
            return swap(this.#disk, entry, target, options.trash, path);
          // If the program has replaced the link, its own file is the newer one and must stay.
          const isOwn = isWritten(release, path, stats) || known.includes(outer ?? "");
          if (isFile && isOwn && stats.ctimeMs > (kept?.ctimeMs ?? 0)) return;
          const name = isFile ? path : `${path}/`;
          const hasData =
            outer !== undefined || (await findWritten(this.#disk, release, path)).length > 0;
          const aside = hasData ? await this.#startRescue(worker, [name]) : options.trash;
          await swap(this.#disk, entry, target, aside, path);
          if (!hasData) await this.#warnOfIgnored(worker, name, aside);
        });
      } catch (error) {
        throw new Error(`cannot keep ${path}: ${errorText(error)}`, { cause: error });
      }
    }
    await syncFolderIfPossible(this.#disk, folder);
  }

  /** Keeps each database that has replaced its link in `release`, and rescues the previous one. */
  async takeOverRestored(
    worker: string,
    release: InstalledRelease,
    { trash, pause }: Pick<LinkOptions, "trash" | "pause">,
  ): Promise<void> {
    for (const path of await this.list(worker)) {
      const holder = join(this.#folder("kept", worker), `${flatten(path)}+`);
      if (
        !(await this.#disk.exists(holder)) ||
        !(await findCopies(this.#disk, [release], path)).length
      )
        continue;
      if (
        !(await findWritten(this.#disk, release, path, (_, isDatabase) => isDatabase)).includes(
          path,
        )
      )
        continue;
      await pause();
      const notice = `now keeps the file that replaced ${path}. The previous database stays`;
      // After a crash between these steps, the path is adopted like one that was never kept.
      const aside = await this.#startRescue(worker, [path], notice);
      await this.#disk.rename(holder, join(aside, basename(holder)));
      await adoptFile(this.#disk, release, path, holder, trash);
      await this.#disk.makePrivate(holder);
    }
  }

  /** Gives the worker's data to the owner of a release. */
  async giveTo(worker: string, release: string): Promise<void> {
    const owner = await this.#disk.statEntry(release);
    const folder = this.#folder("kept", worker);
    for (const name of await this.#disk.list(folder)) {
      if (owner) await this.#disk.transferTree(join(folder, name), owner);
    }
  }

  /** Warns if the worker has written data into a release that is being replaced. */
  async warnOfWritten(worker: string, release: InstalledRelease): Promise<void> {
    const { names, data } = await findDataFirst(this.#disk, release);
    if (names.length === 0) return;
    // Keeping a directory of build output would freeze the code in it.
    const flags =
      data.map((name) => `--keep ${name.replace(/\/$/, "")}`).join(" ") || "--keep PATH";
    this.#warn(
      worker,
      `has written files that the new release does not have (${names.join(", ")}). They are in ${release.path}, and will be rescued for up to ${rescueDays} days when that is removed: deploy with ${flags} to carry data over, and list what may be lost in \`discard\``,
    );
  }

  /** Saves the worker's data from a release that is about to be removed. */
  async rescue(worker: string, release: InstalledRelease): Promise<void> {
    const found = await findDataFirst(this.#disk, release).catch(() => undefined);
    if (found) {
      const makeTarget = () =>
        this.#startRescue(worker, found.names, undefined, found.data.length === 0);
      return saveWritten(this.#disk, release, makeTarget);
    }
    // A release with a locked or very deep directory would otherwise never leave the this.#disk.
    const notice = "had a release that cannot be searched for data. All its files stay";
    const aside = await this.#startRescue(worker, ["release"], notice);
    await this.#disk.rename(release.path, join(aside, "release"));
  }

  async pruneRescued(): Promise<void> {
    const root = this.#folder("rescued", "");
    const oldest = this.#dependencies.clock.wallNow() - rescueDays * 86_400_000;
    for (const worker of await this.#disk.list(root)) {
      const times = (await this.#disk.list(join(root, worker))).reverse();
      if (times.length === 0) await this.#disk.remove(join(root, worker));
      for (const [at, time] of times.entries()) {
        if (at >= maxRescued || Number(time) < oldest)
          await this.#disk.removeTree(join(root, worker, time));
      }
    }
  }

  /** Calls `onChange` whenever `sync` may have work to do. */
  watch(onChange: () => void): LiveView {
    // The agent's other views already report an outage.
    const dependencies = { ...this.#dependencies, log: silentLogger };
    return new LiveView({ prefixes: [prefixes.data], onChange }, dependencies);
  }

  /**
   * Reports this agent's data in the store, carries out requested deletions, and sets aside data that
   * a restore elsewhere has replaced. `removeReleases` removes the releases that link to the data, and
   * returns false if one is still in use.
   */
  async sync(removeReleases: (worker: string) => Promise<boolean>): Promise<void> {
    const { store } = this.#dependencies;
    const { agent, identity } = this.#options;
    for (const entry of (await store.read([prefixes.data])).entries) {
      const worker = entry.key.slice(prefixes.data.length);
      const record = recordOf(dataRecordSchema, entry);
      if (!record || !isName(worker)) continue;
      const directory = this.#folder("kept", worker);
      if (record.replaces === identity && (await removeReleases(worker))) {
        const notice = `was restored on ${record.agent}. Its files here, which may be newer than that backup, stay`;
        if (await this.#disk.exists(directory))
          await this.#disk.rename(
            directory,
            join(await this.#startRescue(worker, ["kept"], notice), "kept"),
          );
        await store.commit(
          [unchangedEntry(entry)],
          [putJson(entry.key, { ...record, replaces: undefined })],
        );
      }
      if (record.identity !== identity || record.agent !== agent) continue;
      if (record.isDeleting && (await removeReleases(worker))) {
        await this.#disk.removeTree(directory);
        await store.commit([unchangedEntry(entry)], [{ delete: entry.key }]);
        continue;
      }
      const next: DataRecord = { ...record, directory, paths: await this.list(worker) };
      if (isDeepStrictEqual(next, record)) continue;
      await store.commit([unchangedEntry(entry)], [putJson(entry.key, next)]);
    }
  }

  /** Creates a kept directory by renaming, so that a running program keeps its open files. */
  async #adopt(
    worker: string,
    path: string,
    release: InstalledRelease,
    options: LinkOptions,
  ): Promise<void> {
    const target = join(this.#folder("kept", worker), flatten(path));
    const { sources } = options;
    const findSources = async () => {
      const found = await Promise.all(
        sources.map((source) => findWritten(this.#disk, source, path)),
      );
      return sources.filter((_, at) => found[at]?.length);
    };
    const running = sources.filter((it) => it.isInUse && it.path !== release.path);
    const unwritten = (await findCopies(this.#disk, running, path))[0]?.source ?? release;
    const written = await findSources();
    const [first = unwritten, ...others] = written;
    const copies = await findCopies(this.#disk, [first, release, ...sources], path);
    if (copies[0]?.stats.isFile() ?? isFileName(path)) {
      if (!platform.hasFileLinks || !this.#disk.link)
        throw new Error("this system can keep only directories");
      await options.pause();
      // The processes may have written the file while they stopped.
      const [newest] = await findCopies(
        this.#disk,
        [...(await findSources()), unwritten, release, ...sources],
        path,
      );
      return adoptFile(this.#disk, newest?.source ?? release, path, `${target}+`, options.trash);
    }
    await this.#disk.withEntry(first.path, path, async (entry) => {
      if ((await this.#disk.statEntry(entry))?.isDirectory())
        this.#disk.replaceWithLink(entry, target, target);
      else await this.#disk.makeFolder(target);
    });
    if (written.length === 0 && first !== release)
      await addMissing(this.#disk, release, path, target);
    for (const other of others) {
      if (await mergeWritten(this.#disk, other, path, target).catch(() => false)) continue;
      this.#warn(
        worker,
        `has older files in ${join(other.path, path)} that --keep cannot merge with the newer ones. They will be deleted: stop the worker and copy those that you need to ${target}`,
      );
    }
  }

  /** A kept directory such as db/ would otherwise hide new migrations without a trace. */
  async #warnOfIgnored(worker: string, shown: string, trash: string): Promise<void> {
    const path = shown.replace(/\/$/, "");
    let example: string | undefined;
    await this.#disk.walkTree(trash, (name, stats) => {
      if (example || !isWithin(name, flatten(path)) || name.includes("/.")) return false;
      if (stats.isFile()) example = path + name.slice(path.length);
      return true;
    });
    if (example === undefined) return;
    // The wording of a warning must not fail an installation.
    const found = await this.#dependencies.store.readKeys([keys.worker(worker)]).catch(() => {});
    const record = found?.entries[0] && parseKnownPart(workerRecordSchema, found.entries[0]);
    const remedy =
      record && isApp(record.spec)
        ? `by adding /${path} to \`exclude\` in portal.yaml`
        : `with --exclude /${path}`;
    this.#warn(
      worker,
      shown === path
        ? `keeps ${path}, so it ignores the deployed copy. Omit that ${remedy}`
        : `keeps ${path}/, so it ignores the deployed files there, such as ${example}. Move code out of that directory, and omit the rest ${remedy}`,
    );
  }

  /** Creates and announces a directory for rescued files. */
  async #startRescue(
    worker: string,
    names: readonly string[],
    notice = `had written files without --keep (${names.join(", ")}). They stay`,
    isMinor = false,
  ): Promise<string> {
    // Files that refuse no update can come with every deploy, so they must not displace the others.
    const parent = this.#folder("rescued", isMinor ? `${worker}@logs` : worker);
    const last = Number((await this.#disk.list(parent)).at(-1)) || 0;
    const folder = join(
      parent,
      String(Math.max(last + 1, Math.floor(this.#dependencies.clock.wallNow()))),
    );
    await makeDurableFolder(this.#disk, folder, this.#options.dataFolder);
    this.#warn(worker, `${notice} in ${folder} for up to ${rescueDays} days`);
    return folder;
  }

  #warn(worker: string, text: string): void {
    const { agent } = this.#options;
    // The worker chooses the file names, and the message reaches terminals.
    const message = `${worker} on agent ${agent} ${text}`.replace(/\p{Cc}/gu, "?");
    this.#dependencies.log.warn(message);
    void this.#dependencies.events.write([{ kind: unkeptEventKind, worker, agent, message }]);
  }

  #folder(kind: "kept" | "rescued", worker: string): string {
    return join(this.#options.dataFolder, kind, withCaseTag(worker));
  }
}

/** Returns the releases that have a file or directory at `path`, in the given order. */
async function findCopies(disk: TreeDisk, releases: readonly InstalledRelease[], path: string) {
  const copies = [];
  for (const source of releases) {
    const stats = await disk.statEntry(join(source.path, path)).catch(() => undefined);
    if (stats && !stats.isSymbolicLink()) copies.push({ source, stats });
  }
  return copies;
}

/** Moves the entries below the path `below` that the directory `target` lacks into it. */
function addMissing(
  disk: TreeDisk,
  release: InstalledRelease,
  below: string,
  target: string,
): Promise<void> {
  return disk.walkTree(release.path, (name, _, entry) => {
    if (!name.startsWith(`${below}/`)) return isWithin(below, name);
    return disk.withEntry(target, name.slice(below.length + 1), async (to) => {
      const present = await disk.statEntry(to);
      if (!present) await disk.rename(entry, to);
      return present?.isDirectory() === true;
    });
  });
}

/**
 * Creates the directory `holder` with the file and its journals, which a stopped program may have
 * left. It collects them as hard links and then renames the directory, so that a crash cannot
 * separate a database from its WAL.
 */
async function adoptFile(
  disk: TreeDisk,
  source: InstalledRelease,
  path: string,
  holder: string,
  trash: string,
) {
  const staged = join(trash, "+");
  await disk.makeFolder(staged);
  // A later change of owner must not apply to a file of root that the program has linked here.
  const owner = await disk.statEntry(source.path);
  if (owner) await disk.transferTree(staged, owner);
  await disk.withEntry(source.path, path, async (entry) => {
    for (const suffix of ["", ...journalSuffixes]) {
      if (!(await disk.statEntry(entry + suffix))?.isFile()) continue;
      await disk.link?.(entry + suffix, join(staged, basename(path) + suffix));
    }
    await syncFolderIfPossible(disk, staged);
    await disk.rename(staged, holder);
    await syncFolderIfPossible(disk, dirname(holder));
    if (await disk.statEntry(entry))
      await swap(disk, entry, join(holder, basename(path)), trash, path);
  });
}

/** Moves the entry and any journals of it into the directory `aside`, and links it to `target`. */
async function swap(
  disk: TreeDisk,
  entry: string,
  target: string,
  aside: string,
  path: string,
): Promise<void> {
  const moved = join(aside, flatten(path));
  for (const suffix of (await disk.statEntry(entry))?.isFile() ? journalSuffixes : []) {
    if (await disk.statEntry(entry + suffix)) await disk.rename(entry + suffix, moved + suffix);
  }
  disk.replaceWithLink(entry, target, moved);
}

function flatten(path: string): string {
  return path.replaceAll("/", "+");
}
