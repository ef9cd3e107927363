// Loads a package with native code. The single executable replaces this file with
// src/launch/executable-installation.ts.

import { ownRequire } from "./own-require.ts";

/** Returns the package's exports. Throws if it is not installed or cannot be loaded. */
export function loadAddon(name: string): unknown {
  return ownRequire()(name);
}
