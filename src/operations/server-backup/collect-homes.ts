// Decides which files of the apps' home directories a snapshot has. Many programs keep their data
// there by default, and package managers keep caches there that a build downloads again.
//
// The manifest lists a home as the only entry of a worker named APP@home. The code that copies,
// downloads and checks kept data therefore serves homes too, and earlier releases ignore them.

import { join } from "node:path";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import { appUserName } from "../../io/process/app-users.ts";
import { appUserPrefix } from "../../io/process/run-as.ts";
import { findHome, homeEntry } from "../../scheduler/shared/kept-data/app-home.ts";
import { statBelow } from "../../scheduler/shared/kept-data/kept-inventory.ts";
import { isReservedName } from "../../scheduler/shared/kept-data/kept-layout.ts";
import { hasPlacement } from "../../scheduler/shared/kept-data/place-restored-data.ts";
import { type CollectedData, listCopies, reservedPatterns } from "./collect-data.ts";
import { copyDatabases } from "./copy-databases.ts";
import { literalPattern } from "./repository.ts";
import type { ServerFiles } from "./server-files.ts";

/** The default caches of package managers. pip, uv, Go's compiler, Deno and Yarn 1 use the first. */
const caches = [
  ".cache",
  ".npm",
  ".node-gyp",
  ".pnpm-store",
  ".local/share/pnpm/store",
  ".yarn/berry/cache",
  ".yarn/berry/metadata",
  ".bun/install/cache",
  "go/pkg/mod",
  "go/pkg/sumdb",
  ".cargo/registry",
  ".cargo/git",
  ".m2/repository",
  ".gradle/caches",
  ".nuget/packages",
  ".composer/cache",
  ".bundle/cache",
];

/** Returns the name under which a manifest lists the app's home. No worker can have it. */
export function homeOwner(app: string): string {
  return `${app}@home`;
}

/** Lists the apps that have a home here. The user of an app with a long name is found only through `known`. */
export async function listHomes(files: ServerFiles, known: readonly string[]): Promise<string[]> {
  const users = await disk.list(join(files.agentFolder, "homes"));
  const names = new Set([...known, ...users.map((user) => user.slice(appUserPrefix.length))]);
  return [...names].filter((app) => users.includes(appUserName(app))).sort();
}

/** Writes the copies of databases into `files.saved`. Returns undefined if the home has only caches. */
export async function collectHome(
  files: ServerFiles,
  app: string,
): Promise<CollectedData | undefined> {
  const directory = await findHome(disk, files.agentFolder, app);
  if (directory === undefined) return undefined;
  if (await hasPlacement(disk, files.agentFolder, app))
    throw new Error("a restore was interrupted, and the agent has yet to complete or undo it");
  if (!(await hasData(directory))) return undefined;
  const target = join(files.databases, withCaseTag(homeOwner(app)));
  const { replaced, failures, notices } = await copyDatabases(
    { worker: app, directory, isSkipped },
    join(target, homeEntry),
    files,
  );
  const skipped = [...replaced];
  for (const path of caches)
    if (await statBelow(disk, directory, path)) skipped.push(join(directory, path));
  const copies = await listCopies(target);
  return {
    entries: { [homeEntry]: directory },
    excluded: [...skipped.map(literalPattern), ...reservedPatterns(directory)],
    required: copies.map(({ path }) => join(target, path)),
    ...{ copies, failures, notices },
    // A home has many links to the system's programs, such as those of a virtual environment.
    outsideLinks: [],
  };
}

function isSkipped(path: string): boolean {
  return caches.includes(path) || isReservedName(path);
}

async function hasData(home: string): Promise<boolean> {
  let isFound = false;
  await disk
    .walkTree(home, (path, stats) => {
      if (isFound || isSkipped(path)) return false;
      isFound = !stats.isDirectory();
      return true;
    })
    .catch(() => {
      // restic may still read a tree that is too deep for this search.
      isFound = true;
    });
  return isFound;
}
