// Builds the standalone executable once for all the parts of a run.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";

let isBuilt = false;

/** Returns the directory that `npm run package` fills. Callers must not change it. */
export function packaged() {
  if (!isBuilt)
    execFileSync(process.execPath, [join(root, "tools/package.mjs")], { stdio: "pipe" });
  isBuilt = true;
  return join(root, "dist/package");
}
