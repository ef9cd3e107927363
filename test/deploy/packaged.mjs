// Builds the standalone executable once for all the parts of a run.
import { execFileSync } from "node:child_process";
import { basename, join } from "node:path";
import { root } from "../../tools/support.mjs";

let isBuilt = false;

/** Returns the directory that `npm run package` fills. Callers must not change it. */
export function packaged() {
  if (!isBuilt)
    execFileSync(process.execPath, [join(root, "tools/package.mjs")], { stdio: "pipe" });
  isBuilt = true;
  return join(root, "dist/package");
}

/** Builds the Debian package, and returns the command that installs it where `out` is /shared. */
export function buildDeb(out, revision) {
  const flags = ["--from", packaged(), "--out", out, "--revision", revision, "--compress", "none"];
  const path = execFileSync(process.execPath, [join(root, "deploy/debian/build.mjs"), ...flags]);
  return `dpkg --no-triggers --install /shared/${basename(String(path).trim())}`;
}
