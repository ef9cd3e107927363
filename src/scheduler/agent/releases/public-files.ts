// The copies of sites' static directories, from which Caddy serves.
//
//     public/NAME/    the files of one generation, at the paths of their URLs
//
// Caddy cannot serve a release itself. It may run as a user who cannot enter the release, and it
// follows symbolic links, which an app could point at Caddy's keys at any time. A copy belongs to
// the agent, holds only plain files that the app owned, and never changes. It is moved into place
// when it is complete, before its instance starts. Other users cannot list or guess the names.

import { createHash } from "node:crypto";
import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { errorText } from "../../../base/error-text.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { Owner } from "../../../io/disk/untrusted-tree.ts";
import { artifactLimits } from "../../shared/model/artifact.ts";
import { isCommandSlot } from "../../shared/model/names.ts";
import { fallbackPath, notFoundPath, type Site } from "../../shared/model/site.ts";
import type { ReleaseSystem } from "../kept-data/release-system.ts";
import type { ReleaseFiles } from "./release-files.ts";
import type { ReleaseUser } from "./release-users.ts";

type Order = ReleaseUser["order"];

/** This many characters at the start of a name identify the worker. */
const workerLength = 8;

export class PublicFiles {
  readonly #disk: TreeDisk;
  readonly #agent: Owner;
  readonly #root: string;
  readonly #files: ReleaseFiles;
  readonly #changes = new SerialQueue();

  constructor(
    dataFolder: string,
    files: ReleaseFiles,
    dependencies: Pick<ReleaseSystem, "disk" | "agentOwner">,
  ) {
    this.#disk = dependencies.disk;
    this.#agent = dependencies.agentOwner;
    this.#root = join(dataFolder, "public");
    this.#files = files;
  }

  /** Makes the order's copy unless it exists. Rejects with a message for the user. */
  async publish(order: Order, release: string): Promise<void> {
    const name = publicNameOf(order);
    if (!name) return;
    await this.#changes.run(async () => {
      if (await this.#disk.exists(join(this.#root, name))) return;
      await this.#disk.makeFolder(this.#root);
      await Promise.all(
        [dirname(this.#root), this.#root].map((it) => this.#disk.allowTraversal(it)),
      );
      await this.#files.inStaging(async (staged) => {
        await copyFiles(
          this.#disk,
          order.spec.site ?? {},
          release,
          join(staged, name),
          this.#agent,
        );
        await this.#disk.walkTree(staged, (_, stats, path) =>
          this.#disk.allowReading(path, stats.isDirectory()).then(() => true),
        );
        await this.#disk.rename(join(staged, name), join(this.#root, name));
      });
    });
  }

  /** Removes the copies that no order needs. `orders` is called when earlier changes have ended. */
  prune(orders: () => readonly Order[]): Promise<void> {
    return this.#changes.run(async () => {
      const names = await this.#disk.list(this.#root);
      // Until an order has its copy, a restarted agent may yet adopt the previous generation.
      const kept = orders()
        .flatMap((order) => publicNameOf(order) ?? [])
        .map((name) => (names.includes(name) ? name : name.slice(0, workerLength)));
      for (const name of names.filter((name) => !kept.some((it) => name.startsWith(it))))
        await this.#files.inStaging((to) =>
          this.#disk.rename(join(this.#root, name), join(to, name)),
        );
    });
  }
}

/** Returns the name of the order's copy, which has 40 hexadecimal digits, if it needs one. */
export function publicNameOf({ worker, slot, generation, spec }: Order): string | undefined {
  // The release command may still add files.
  if (!spec.site?.static || isCommandSlot(slot)) return undefined;
  const hash = (...of: unknown[]) => createHash("sha256").update(JSON.stringify(of)).digest("hex");
  const content = hash(generation, spec.artifact?.sha256, spec.site.static, spec.site.fallback);
  return (hash(worker).slice(0, workerLength) + content).slice(0, 40);
}

async function copyFiles(
  disk: TreeDisk,
  site: Site,
  release: string,
  copy: string,
  agent: Owner,
): Promise<void> {
  const owner = await disk.statEntry(release);
  let [count, bytes] = [0, 0];
  for (const [url, directory] of Object.entries(site.static ?? {})) {
    const before = count;
    const visit: Parameters<TreeDisk["walkTree"]>[1] = async (name, stats, path) => {
      if (/^\.(?!well-known$)/.test(basename(name))) return false;
      if (stats.isDirectory()) return true;
      // A file of another user is a hard link, and the agent may read more than the app.
      if (!stats.isFile() || stats.uid !== owner?.uid)
        throw new Error(`${JSON.stringify(name)} is a link or a special file; copy it instead`);
      bytes += stats.size;
      if (++count > artifactLimits.maxEntries || bytes > artifactLimits.maxUnpackedBytes)
        throw new Error("it exceeds the limits of an artifact");
      await disk.makeFolder(dirname(join(copy, url, name)));
      await disk.copyEntry(path, stats, join(copy, url, name), agent);
      return false;
    };
    try {
      await disk.withEntry(release, directory, (path) => disk.walkTree(path, visit));
      if (count === before)
        throw new Error("it has no files; upload them, or create them in the build");
    } catch (cause) {
      throw new Error(`cannot serve the static directory ${directory}: ${errorText(cause)}`);
    }
  }
  const [page, target] = site.fallback ? [site.fallback, fallbackPath] : ["404.html", notFoundPath];
  const stats = await disk.statEntry(join(copy, page));
  if (stats?.isFile()) await disk.copyEntry(join(copy, page), stats, join(copy, target), agent);
  else if (site.fallback)
    throw new Error(`the fallback ${site.fallback} is not among the static files`);
}
