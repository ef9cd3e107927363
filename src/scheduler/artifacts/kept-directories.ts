// The data of workers on one agent.
//
//     kept/WORKER/PATH/       a kept directory, with "+" for each "/" of its path
//     rescued/WORKER/TIME/    files that the worker wrote elsewhere in a release that is now gone
//
// Every release of a worker links to all of its kept directories, whatever its generation's `keep`
// says. A rollback therefore never hides data. Only the agent can write to kept/WORKER/, so a worker
// cannot replace a kept directory with a link. Only `isDeleting` in the store removes one.

import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { errorText } from "../../base/error-text.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { allowTraversal } from "../../io/disk/directory-access.ts";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../io/disk/durable-folder.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import {
  isLinkTo,
  makePrivate,
  removeTree,
  replaceWithLink,
  statEntry,
  transferTree,
  walkTree,
  withEntry,
} from "../../io/disk/untrusted-tree.ts";
import type { EventWriter } from "../events/event-writer.ts";
import {
  type DataRecord,
  dataRecordSchema,
  describeMissingData,
  keepFileRemedy,
  unkeptEventKind,
} from "../model/kept-data.ts";
import { keys, prefixes } from "../model/keys.ts";
import { isName } from "../model/names.ts";
import { recordOf } from "../store/record.ts";
import { putJson, type StoreDependencies, unchangedEntry } from "../store/store.ts";
import {
  findWritten,
  type InstalledRelease,
  isWithin,
  mergeWritten,
  saveWritten,
} from "./written-files.ts";

export interface KeptDirectoriesOptions {
  readonly dataFolder: string;
  readonly agent: string;
  readonly identity: string;
}

export interface KeptDirectoriesDependencies extends StoreDependencies {
  readonly events: Pick<EventWriter, "write">;
}

const rescueDays = 14;
/** Number of rescued directories of each worker. Beyond that, the oldest are removed early. */
const maxRescued = 10;

/** The caller must not let calls that change the same worker's files overlap. */
export class KeptDirectories {
  readonly #options: KeptDirectoriesOptions;
  readonly #dependencies: KeptDirectoriesDependencies;

  constructor(options: KeptDirectoriesOptions, dependencies: KeptDirectoriesDependencies) {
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
    return (await disk.list(this.#folder("kept", worker))).map((name) => name.replaceAll("+", "/"));
  }

  /**
   * Links `paths` into `release`. A path that is not kept yet is taken from the first of `sources`
   * in which the worker has written to it, or else from the code. The code's other copies are moved
   * into `trash`.
   */
  async link(
    worker: string,
    paths: readonly string[],
    release: InstalledRelease,
    sources: readonly InstalledRelease[],
    trash: string,
  ): Promise<void> {
    const folder = this.#folder("kept", worker);
    await makeDurableFolder(disk, folder, this.#options.dataFolder);
    for (const parent of [dirname(folder), folder]) await allowTraversal(parent);
    const sorted = [...new Set(paths)].sort();
    for (const path of sorted) {
      const target = join(folder, flatten(path));
      const outer = sorted.find((other) => other !== path && isWithin(path, other));
      try {
        const isNew = !(await statEntry(target));
        if (isNew && outer !== undefined) continue;
        if (isNew) await this.#adopt(worker, path, release, sources);
        await makePrivate(target);
        const root = outer === undefined ? release.path : join(folder, flatten(outer));
        await withEntry(
          root,
          path.slice(outer === undefined ? 0 : outer.length + 1),
          async (entry) => {
            if (await isLinkTo(entry, target)) return;
            if (!(await statEntry(entry))) return replaceWithLink(entry, target);
            const hasData = outer !== undefined || (await findWritten(release, path)).length > 0;
            const aside = hasData ? await this.#startRescue(worker, [`${path}/`]) : trash;
            replaceWithLink(entry, target, join(aside, flatten(path)));
            if (!hasData) await this.#warnOfIgnored(worker, path, aside);
          },
        );
      } catch (error) {
        throw new Error(`cannot keep ${path}: ${errorText(error)}`, { cause: error });
      }
    }
    await syncFolderIfPossible(disk, folder);
  }

  /** Gives the worker's data to the owner of a release. */
  async giveTo(worker: string, release: string): Promise<void> {
    const owner = await statEntry(release);
    const folder = this.#folder("kept", worker);
    for (const name of await disk.list(folder)) {
      if (owner) await transferTree(join(folder, name), owner);
    }
  }

  /** Warns if the worker has written data into a release that is being replaced. */
  async warnOfWritten(worker: string, release: InstalledRelease): Promise<void> {
    const names = await findWritten(release);
    if (names.length === 0) return;
    const flags = names
      .filter((name) => name.endsWith("/"))
      .map((name) => `--keep ${name.slice(0, -1)}`);
    const remedies = [
      ...(flags.length > 0 ? [`deploy with ${flags.join(" ")} to carry them over`] : []),
      ...(flags.length < names.length ? [keepFileRemedy] : []),
    ];
    this.#warn(
      worker,
      `has written files that the new release does not have (${names.join(", ")}). They are in ${release.path} and will be deleted: ${remedies.join("; ")}`,
    );
  }

  /** Saves the worker's data from a release that is about to be removed. */
  async rescue(worker: string, release: InstalledRelease): Promise<void> {
    const names = await findWritten(release);
    await saveWritten(release, () => this.#startRescue(worker, names));
  }

  async pruneRescued(): Promise<void> {
    const root = this.#folder("rescued", "");
    const oldest = this.#dependencies.clock.wallNow() - rescueDays * 86_400_000;
    for (const worker of await disk.list(root)) {
      const times = (await disk.list(join(root, worker))).reverse();
      if (times.length === 0) await disk.remove(join(root, worker));
      for (const [at, time] of times.entries()) {
        if (at >= maxRescued || Number(time) < oldest) await removeTree(join(root, worker, time));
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
   * Reports this agent's data in the store, and carries out requested deletions. `removeReleases`
   * removes the releases that link to the data, and returns false if one is still in use.
   */
  async sync(removeReleases: (worker: string) => Promise<boolean>): Promise<void> {
    const { store } = this.#dependencies;
    const { agent, identity } = this.#options;
    for (const entry of (await store.read([prefixes.data])).entries) {
      const worker = entry.key.slice(prefixes.data.length);
      const record = recordOf(dataRecordSchema, entry);
      if (record?.identity !== identity || record.agent !== agent || !isName(worker)) continue;
      const directory = this.#folder("kept", worker);
      if (record.isDeleting && (await removeReleases(worker))) {
        await removeTree(directory);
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
    sources: readonly InstalledRelease[],
  ): Promise<void> {
    const target = join(this.#folder("kept", worker), flatten(path));
    const found = await Promise.all(sources.map((source) => findWritten(source, path)));
    const [first = release, ...others] = sources.filter((_, at) => found[at]?.length);
    await withEntry(first.path, path, async (entry) => {
      const stats = await statEntry(entry);
      if (stats?.isFile()) throw new Error(`it is a file, but ${keepFileRemedy}`);
      if (stats?.isDirectory()) replaceWithLink(entry, target, target);
      else await disk.makeFolder(target);
    });
    for (const other of others) {
      if (await mergeWritten(other, path, target).catch(() => false)) continue;
      this.#warn(
        worker,
        `has older files in ${join(other.path, path)} that --keep cannot merge with the newer ones. They will be deleted: stop the worker and copy those that you need to ${target}`,
      );
    }
  }

  /** A kept directory such as db/ would otherwise hide new migrations without a trace. */
  async #warnOfIgnored(worker: string, path: string, trash: string): Promise<void> {
    let example: string | undefined;
    await walkTree(trash, (name, stats) => {
      if (example || !isWithin(name, flatten(path)) || name.includes("/.")) return false;
      if (stats.isFile()) example = path + name.slice(path.length);
      return true;
    });
    if (example === undefined) return;
    this.#warn(
      worker,
      `keeps ${path}/, so it ignores the deployed files there, such as ${example}. Move code out of that directory, and omit the rest with --exclude /${path}`,
    );
  }

  /** Creates and announces a directory for rescued files. Without `names`, it is for logs only. */
  async #startRescue(worker: string, names: readonly string[]): Promise<string> {
    // Logs have their own limit, so that they never displace data.
    const parent = this.#folder("rescued", names.length > 0 ? worker : `${worker}@logs`);
    const last = Number((await disk.list(parent)).at(-1)) || 0;
    const folder = join(
      parent,
      String(Math.max(last + 1, Math.floor(this.#dependencies.clock.wallNow()))),
    );
    await makeDurableFolder(disk, folder, this.#options.dataFolder);
    if (names.length === 0) return folder;
    this.#warn(
      worker,
      `had written files without --keep (${names.join(", ")}). They stay in ${folder} for up to ${rescueDays} days`,
    );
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

function flatten(path: string): string {
  return path.replaceAll("/", "+");
}
