// Tracks which of an agent's releases are in use, are being installed or were used recently. The
// installation of releases (releases.ts) and their removal (release-pruner.ts) share this state.

import { basename, dirname, join } from "node:path";
import { compilePattern } from "../../../io/archive/path-pattern.ts";
import { withCaseTag, withoutCaseTag } from "../../../io/disk/letter-case.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { InstalledRelease } from "../../shared/kept-data/written-files.ts";
import type { ReleaseFiles } from "./release-files.ts";
import type { ReleaseUsers } from "./release-users.ts";

/** The open handles of one release. */
export interface Use {
  readonly request: { readonly worker: string; readonly user: string | undefined };
  handles: number;
  installation?: { readonly done: Promise<void>; readonly abort: AbortController } | undefined;
}

export interface ReleaseIndexDependencies {
  readonly disk: TreeDisk;
  readonly files: ReleaseFiles;
  readonly users: ReleaseUsers;
}

export class ReleaseIndex {
  /** The directory that holds one directory of releases for each worker. */
  readonly root: string;
  /** The releases that have open handles, by path. */
  readonly uses = new Map<string, Use>();
  /** The paths of the releases that this process has used, least recently closed first. */
  readonly recent = new Set<string>();
  /** The release that each worker runs or is changing to. */
  readonly latest = new Map<string, string>();
  /** The latest installation of each path, including a cancelled one that has not ended yet. */
  readonly installing = new Map<string, Promise<void>>();
  readonly #dependencies: ReleaseIndexDependencies;

  constructor(root: string, dependencies: ReleaseIndexDependencies) {
    this.root = root;
    this.#dependencies = dependencies;
  }

  usesOf(worker: string): [path: string, use: Use][] {
    return [...this.uses].filter(([, { request }]) => request.worker === worker);
  }

  /** Lists the complete releases: the serving one, those in use, and the most recently used. */
  async releasesOf(worker: string): Promise<InstalledRelease[]> {
    const folder = join(this.root, withCaseTag(worker));
    const all = await Promise.all(
      (await this.#dependencies.disk.list(folder)).map((name) => this.describe(join(folder, name))),
    );
    const recent = [...this.recent];
    const serving = (await this.#dependencies.users.serving()).get(worker);
    const rank = ({ isInUse, path }: InstalledRelease) =>
      path === serving ? recent.length + 1 : isInUse ? recent.length : recent.indexOf(path);
    return all
      .filter((it) => it !== undefined)
      .sort((a, b) => rank(b) - rank(a) || b.installedAt - a.installedAt);
  }

  /** Returns undefined if the release is not complete. */
  async describe(path: string): Promise<InstalledRelease | undefined> {
    const release = await this.#dependencies.files.describe(path, this.uses.has(path));
    const discard = this.#dependencies.users.discardOf(withoutCaseTag(basename(dirname(path))));
    return release && { ...release, discard: discard.map(compilePattern) };
  }
}
