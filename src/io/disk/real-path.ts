// Gives the different spellings of a path one form, even before the path exists.

import { realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";

/** Resolves symbolic links and letter case in the part of an absolute path that exists. */
export function realPath(path: string): string {
  try {
    return realpathSync.native(path);
  } catch {
    return dirname(path) === path ? path : join(realPath(dirname(path)), basename(path));
  }
}
