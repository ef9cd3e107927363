// Hard links, which not every file system supports.

import { link } from "node:fs/promises";

/**
 * Gives a file a second name. Resolves to false if that fails for any reason; the caller needs a
 * fallback.
 */
export function tryHardLink(path: string, newPath: string): Promise<boolean> {
  return link(path, newPath).then(
    () => true,
    () => false,
  );
}
