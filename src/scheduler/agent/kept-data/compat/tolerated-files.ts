// Release 0.4.0 deployed an app that had written these files, although `discard` did not list them.
// Such an app must still deploy, so they refuse no update. They are reported and rescued like any
// other written file. The list is closed, because `portal init` writes such patterns into `discard`.

import type { TreeDisk } from "../../../../io/disk/tree-disk.ts";
import {
  findWritten,
  type InstalledRelease,
  journalFile,
} from "../../../shared/kept-data/written-files.ts";

const generated = [
  /(^|\/)(node_modules|__pycache__|\.?venv|site-packages|(\.[\w-]*)?cache)$/,
  /(^|\/)\.?te?mp\/(?![^/]*\.(db|sqlite3?)$)[^/]+$/,
  /(^|\/)\.(npm|nuxt|turbo|vite|svelte-kit|next\/(?!standalone$)[^/]+)$/,
  /\.(pyc|pid|lock|tsbuildinfo)$|(^|\/)package-lock\.json$/,
  /(^|\/)(dist|build|out|\.output)\/.*\.([cm]?js|ts|css|map|html|node|o)$/,
];
const uploaded = /(^|\/)(uploads?|attachments)\//i;
const logFile = /(?<!(^|\/)\d+)\.log(\.[\d-]+)?(\.gz)?$/;

/** Returns a view of the release in which the tolerated files count as discarded. */
export function withoutTolerated(release: InstalledRelease): InstalledRelease {
  return { ...release, discard: [...(release.discard ?? []), { test: isTolerated }] };
}

/** Lists the written places. Those in `data` are not tolerated, and come first in `names`. */
export async function findDataFirst(disk: TreeDisk, release: InstalledRelease) {
  const all = await findWritten(disk, release);
  const data = all.length > 0 ? await findWritten(disk, withoutTolerated(release)) : [];
  return { names: [...new Set([...data, ...all])], data };
}

function isTolerated(path: string): boolean {
  const name = path.replace(journalFile, "");
  return logFile.test(path) || (!uploaded.test(name) && generated.some((it) => it.test(name)));
}
