// The data of workers on one agent, and its contract with the store.
//
// The record of a worker's data promises its kept paths. This file checks the disk against that
// promise before anything uses or changes the data, and reports in the record whether it holds.
// kept-inventory.ts defines the check, and kept-linker.ts moves and links the files.
//
// Every release of a worker links to all of its kept paths, whatever its generation's `keep` says.
// A rollback therefore never hides data. Only `isDeleting` in the store removes any.

import { dirname, join, relative } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { errorText } from "../../../base/error-text.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import { syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import {
  describeContract,
  describeMissingPaths,
  inspectKeptData,
  type KeptInventory,
  statBelow,
} from "../../shared/kept-data/kept-inventory.ts";
import { keptFolder } from "../../shared/kept-data/kept-layout.ts";
import { listLedgers, readLedger, writeLedger } from "../../shared/kept-data/link-ledger.ts";
import { hasPlacement } from "../../shared/kept-data/place-restored-data.ts";
import { pruneRescued, rescueDays } from "../../shared/kept-data/rescue-folders.ts";
import {
  type InstalledRelease,
  isWithin,
  saveWritten,
} from "../../shared/kept-data/written-files.ts";
import {
  type DataRecord,
  dataRecordSchema,
  describeMissingData,
  missingDataEventKind,
  otherDirectoryState,
} from "../../shared/model/kept-data.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { isName } from "../../shared/model/names.ts";
import { workerRecordSchema } from "../../shared/model/records.ts";
import { parseKnownPart, recordOf } from "../../shared/store/record.ts";
import { type Entry, putJson, unchangedEntry } from "../../shared/store/store.ts";
import { clearKeptData } from "./clear-kept-data.ts";
import { findDataFirst } from "./compat/tolerated-files.ts";
import { KeptLinker, linkTarget } from "./kept-linker.ts";
import { KeptNotices, type KeptNoticesDependencies } from "./kept-notices.ts";
import type { ReleaseSystem } from "./release-system.ts";
import { syncKeptLayout } from "./sync-kept-layout.ts";

export interface KeptDirectoriesOptions {
  readonly dataFolder: string;
  readonly agent: string;
  readonly identity: string;
}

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
}

/** Returns the `keep` settings with which a worker is running, or undefined if it is not. */
export type KeepOf = (worker: string) => readonly string[] | undefined;

/** Reports data that cannot be used now, but may return without a command. */
export class UnavailableDataError extends Error {
  override readonly name = "UnavailableDataError";
}

export class KeptDirectories {
  readonly #disk: TreeDisk;
  readonly #options: KeptDirectoriesOptions;
  readonly #dependencies: KeptDirectoriesDependencies;
  readonly #notices: KeptNotices;
  /** The last known entry of each worker's record. A restart during an outage is checked with it. */
  readonly #entries = new Map<string, Entry | undefined>();
  /** Keeps the inspections and changes of one worker's data apart. An idle queue is removed. */
  readonly #queues = new Map<string, { queue: SerialQueue; calls: number }>();

  constructor(options: KeptDirectoriesOptions, dependencies: KeptDirectoriesDependencies) {
    this.#disk = dependencies.disk;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#notices = new KeptNotices(options, dependencies);
  }

  /** Reads the record, which later checks use. Rejects if that fails and no earlier one is known. */
  async refresh(worker: string): Promise<void> {
    try {
      const { entries } = await this.#dependencies.store.readKeys([keys.data(worker)]);
      this.#entries.set(worker, entries[0]);
    } catch (error) {
      if (!this.#entries.has(worker)) throw error;
    }
  }

  /** Rejects if the data is elsewhere. A reinstalled agent inherits the orders of its name. */
  async requireHere(worker: string): Promise<void> {
    await this.refresh(worker);
    const problem = this.#describeOtherHolder(worker);
    if (problem) throw new Error(problem);
  }

  /** Returns the workers to whose data a release has been linked. */
  listOwners(): Promise<string[]> {
    return listLedgers(this.#disk, this.#options.dataFolder);
  }

  /** Returns the worker's kept paths that are on disk. */
  async list(worker: string): Promise<string[]> {
    const { paths } = await this.#exclusively(worker, () => this.#inspect(worker));
    return paths.map(({ path }) => path);
  }

  /**
   * Compares a release with the data. Rejects with an UnavailableDataError if no process may use that.
   * `replacing` lists the releases in which the program has replaced a link, now or earlier.
   */
  check(worker: string, release: string, keep: readonly string[]) {
    return this.#exclusively(worker, async () => {
      const { dataFolder } = this.#options;
      const { paths, ledger } = await this.#require(worker, keep);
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
    return this.#exclusively(worker, async () => {
      const inventory = await this.#require(worker, keep);
      const added = findNew(keep, inventory.paths);
      const folder = keptFolder(this.#options.dataFolder, worker);
      if (added.length > 0) await this.#disk.makeFolder(folder);
      await syncKeptLayout(this.#disk, this.#options.dataFolder, worker);
      await this.#disk.allowTraversal(dirname(folder));
      await this.#dependencies.admitOnly(folder, options.users);
      const linker = this.#createLinker(worker, inventory, options);
      await linker.link(release, keep);
      if (added.length === 0) return;
      const sources = await options.sources();
      // A new directory must contain the links to the kept paths inside it, and no copies of them.
      if (inventory.paths.some(({ path }) => added.some((outer) => isWithin(path, outer))))
        for (const source of sources) await linker.link(source, []);
      for (const path of added) await linker.adopt(path, release, sources);
      await linker.link(release, keep);
      // The release that is being replaced needs the links too, because it still receives data.
      for (const source of sources) if (source.isInUse) await linker.link(source, []);
    });
  }

  /** Moves every replacement of a link into kept/. It calls `pause` only if there is one. */
  takeOver(worker: string, options: ChangeOptions): Promise<void> {
    return this.#exclusively(worker, async () => {
      const inspect = () =>
        this.#recordOf(worker) ? this.#require(worker) : this.#inspect(worker);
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
      const inventory = await this.#exclusively(owner, () => this.#inspect(owner));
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
      await this.#exclusively(worker, async () => {
        const ledger = await read(worker);
        delete ledger?.releases[key];
        await writeLedger(this.#disk, dataFolder, worker, ledger);
      });
    }
  }

  /** Gives the worker's data to the owner of a release. */
  giveTo(worker: string, release: string): Promise<void> {
    return this.#exclusively(worker, async () => {
      const owner = await this.#disk.statEntry(release);
      if (!owner || (await this.#isBeingRestored(worker))) return;
      for (const { directory } of (await this.#inspect(worker)).paths)
        await this.#disk.transferTree(directory, owner);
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

  /** Calls `onChange` whenever `sync` may have work to do. */
  watch(onChange: () => void): LiveView {
    // The agent's other views already report an outage.
    const dependencies = { ...this.#dependencies, log: silentLogger };
    return new LiveView({ prefixes: [prefixes.data], onChange }, dependencies);
  }

  /**
   * Reads all records, carries out requested deletions, sets aside data that a restore elsewhere has
   * replaced, and reports the rest. `removeReleases` removes the releases that link to the data, and
   * returns false if one is still in use. Resolves to false if a deletion or a move has failed.
   */
  async sync(removeReleases: (worker: string) => Promise<boolean>, keepOf?: KeepOf) {
    let isDone = true;
    const known = new Map(this.#entries);
    const { entries } = await this.#dependencies.store.read([prefixes.data]);
    const found = new Map(entries.map((it) => [it.key.slice(prefixes.data.length), it]));
    for (const worker of new Set([...known.keys(), ...found.keys()])) {
      // An entry that has changed during the read may be the newer one.
      if (this.#entries.get(worker) !== known.get(worker)) continue;
      if (found.has(worker) || keepOf?.(worker)) this.#entries.set(worker, found.get(worker));
      else this.#entries.delete(worker);
    }
    for (const [worker, entry] of found) {
      if (!isName(worker)) continue;
      await this.#clear(worker, entry, removeReleases).catch((error) => {
        isDone = false;
        this.#log(worker, error);
      });
    }
    await this.reportAll(keepOf);
    return isDone;
  }

  /** Calls `report` for each worker whose data is here. */
  async reportAll(keepOf?: KeepOf): Promise<void> {
    for (const worker of [...this.#entries.keys()].filter(isName))
      await this.report(worker, keepOf?.(worker));
  }

  /**
   * Adds new paths to the worker's record, or reports there that its data is missing. It uses the
   * store only if something has changed. With `isThorough`, it also notices a directory that the
   * program has emptied. Never rejects.
   */
  async report(worker: string, keep: readonly string[] | undefined, isThorough = false) {
    const { store } = this.#dependencies;
    try {
      const [entry, record] = [this.#entries.get(worker), this.#recordOf(worker)];
      if (!entry || record?.agent !== this.#options.agent) return;
      const named = keep ?? (record.filled ? undefined : await this.#readKeep(worker));
      const next = await this.#exclusively(worker, async () => {
        if (await this.#isBeingRestored(worker)) return record;
        const described = await this.#describe(worker, record, named, isThorough);
        return (await this.#isBeingRestored(worker)) ? record : described;
      });
      if (isDeepStrictEqual(JSON.parse(JSON.stringify(next)), record)) return;
      await syncKeptLayout(this.#disk, this.#options.dataFolder, worker, next.filled);
      const { committed } = await store.commit([unchangedEntry(entry)], [putJson(entry.key, next)]);
      await this.refresh(worker);
      if (!committed || next.problem === record.problem) return;
      const text = next.problem ?? `the kept data of ${worker} is back on agent ${record.agent}`;
      this.#notices.report(worker, missingDataEventKind, text);
    } catch (error) {
      this.#log(worker, error);
    }
  }

  /** Returns the record that describes the disk. It never drops a path that the disk lacks. */
  async #describe(
    worker: string,
    record: DataRecord,
    keep: readonly string[] | undefined,
    isThorough: boolean,
  ): Promise<DataRecord> {
    const { dataFolder, agent } = this.#options;
    const inventory = await inspectKeptData(this.#disk, dataFolder, worker, record, keep);
    const problem = describeMissingPaths(worker, agent, inventory);
    if (problem && record.isDeleting) return record;
    if (problem) return { ...record, problem, directory: inventory.folder && record.directory };
    const earlier = isThorough ? undefined : record;
    const contract = await describeContract(this.#disk, dataFolder, worker, inventory, earlier);
    // An empty path that no setting names is left over from a failed deploy, and promises nothing.
    const isPromised = (path: string) =>
      (keep ?? record.paths ?? [path]).includes(path) ||
      contract.filled?.some((it) => it.path === path) ||
      inventory.paths.some((it) => it.path === path && it.replacement);
    const cleared = { problem: undefined, isReported: undefined, formerPaths: undefined };
    const found = inventory.paths.flatMap((it) => it.replacement?.path ?? []);
    const replacements = found.length > 0 ? found : undefined;
    const paths = contract.paths?.filter(isPromised);
    return { ...record, ...contract, paths, replacements, ...cleared };
  }

  async #clear(worker: string, entry: Entry, removeReleases: (it: string) => Promise<boolean>) {
    const { dataFolder, agent, identity } = this.#options;
    const record = recordOf(dataRecordSchema, entry);
    const isReplaced = record?.replaces === identity && record.identity !== identity;
    const isDeleting = record?.isDeleting && record.identity === identity && record.agent === agent;
    if (!record || !(isDeleting || record.replaces === identity)) return;
    if (await this.#isBeingRestored(worker)) return;
    if ((isReplaced || isDeleting) && !(await removeReleases(worker))) return;
    await this.#exclusively(worker, async () => {
      if (!isReplaced && !isDeleting) return;
      const inventory = await this.#inspect(worker);
      const notice = `was restored on ${record.agent}. Its files here, which may be newer than that backup, stay`;
      const startRescue = (near: string) => this.#notices.startRescue(worker, near, notice);
      const folder = keptFolder(dataFolder, worker);
      await clearKeptData(this.#disk, folder, inventory, isDeleting ? undefined : startRescue);
      await writeLedger(this.#disk, dataFolder, worker, undefined);
      if (inventory.unmounted.length > 0)
        this.#notices.warn(
          worker,
          `may still have files on the volume of ${inventory.unmounted[0]}, which is not mounted`,
        );
    });
    const next = putJson(entry.key, { ...record, replaces: undefined });
    const change = isDeleting ? { delete: entry.key } : next;
    await this.#dependencies.store.commit([unchangedEntry(entry)], [change]);
    await this.refresh(worker);
  }

  /** Returns the inventory, or rejects if no process may use the data. */
  async #require(worker: string, keep?: readonly string[]): Promise<KeptInventory> {
    const { agent } = this.#options;
    if (await this.#isBeingRestored(worker))
      throw new UnavailableDataError(`the data of ${worker} is being restored`);
    const inventory = await this.#inspect(worker, keep);
    const hasData = this.#recordOf(worker) || inventory.ledger.paths.length > 0 || keep?.length;
    let problem = this.#describeOtherHolder(worker);
    if (hasData) problem ??= describeMissingPaths(worker, agent, inventory);
    if (!problem && !inventory.folder && keep?.length) problem = await this.#findBareKept();
    if (problem) throw new UnavailableDataError(problem);
    return inventory;
  }

  /** A new worker's record lists no volumes, but the others show whether kept/ is one. */
  async #findBareKept(): Promise<string | undefined> {
    const { dataFolder, agent } = this.#options;
    const root = await this.#disk.realPath(dirname(keptFolder(dataFolder, "any")));
    for (const other of this.#entries.keys()) {
      if (!root || !this.#recordOf(other)?.volumes?.some((it) => isWithin(root, it))) continue;
      const inventory = await this.#inspect(other);
      if (inventory.unmounted.some((it) => isWithin(root, it)))
        return describeMissingPaths(other, agent, inventory);
    }
    return undefined;
  }

  #inspect(worker: string, keep?: readonly string[]): Promise<KeptInventory> {
    const record = this.#recordOf(worker);
    return inspectKeptData(this.#disk, this.#options.dataFolder, worker, record, keep);
  }

  /** Returns the last known record, if it pins the worker to this machine. */
  #recordOf(worker: string): DataRecord | undefined {
    const entry = this.#entries.get(worker);
    const record = entry && recordOf(dataRecordSchema, entry);
    return record?.identity === this.#options.identity ? record : undefined;
  }

  #describeOtherHolder(worker: string): string | undefined {
    const entry = this.#entries.get(worker);
    const record = entry && recordOf(dataRecordSchema, entry);
    if (!record || record.identity === this.#options.identity) return undefined;
    return describeMissingData(worker, record, otherDirectoryState);
  }

  async #readKeep(worker: string): Promise<readonly string[] | undefined> {
    const [entry] = (await this.#dependencies.store.readKeys([keys.worker(worker)])).entries;
    const record = entry && parseKnownPart(workerRecordSchema, entry);
    return record && (record.spec.keep ?? []);
  }

  #isBeingRestored(worker: string): Promise<boolean> {
    return hasPlacement(this.#disk, this.#options.dataFolder, worker);
  }

  #createLinker(worker: string, inventory: KeptInventory, { trash, pause }: ChangeOptions) {
    const options = { dataFolder: this.#options.dataFolder, worker, inventory, trash };
    return new KeptLinker(options, { disk: this.#disk, notices: this.#notices, pause });
  }

  /** The agent's other views already report an outage of the store. */
  #log(worker: string, error: unknown): void {
    const level = (error as NodeJS.ErrnoException).syscall ? "warn" : "debug";
    this.#dependencies.log[level](`cannot update the kept data of ${worker}: ${errorText(error)}`);
  }

  #exclusively<Result>(worker: string, work: () => Promise<Result>): Promise<Result> {
    const held = this.#queues.get(worker) ?? { queue: new SerialQueue(), calls: 0 };
    this.#queues.set(worker, held);
    held.calls++;
    return held.queue.run(work).finally(() => --held.calls === 0 && this.#queues.delete(worker));
  }
}

/** Returns the paths of `keep` that are neither kept nor inside another kept path. */
function findNew(keep: readonly string[], kept: KeptInventory["paths"]): string[] {
  const known = kept.map(({ path }) => path);
  const isCovered = (path: string) =>
    known.some((it) => isWithin(path, it)) || keep.some((it) => it !== path && isWithin(path, it));
  return [...new Set(keep)].filter((path) => !isCovered(path)).sort();
}
