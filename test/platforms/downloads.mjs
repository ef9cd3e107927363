// Installs npm packages for the platform tests and for TypeDoc, and keeps them between runs.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { npmCommand } from "../../tools/platform.mjs";
import { root } from "../../tools/support.mjs";
import { buildOnce } from "../support/build-once.mjs";

export const cacheFolder = join(root, "node_modules/.cache/portal/platforms");
/** A release of the Node.js version that the container image ships. */
export const imageNodeVersion = "24.23.0";

/**
 * Returns a directory in which `make` has run. The result is reused for the same `key`, so callers
 * must not change it.
 */
export function cached(key, make) {
  const folder = join(cacheFolder, createHash("sha256").update(key).digest("hex").slice(0, 16));
  return buildOnce(folder, make);
}

/** Returns the node_modules directory that `npm install` creates with these arguments. */
export function installed(words) {
  const folder = cached(words.join(" "), (cwd) => {
    writeFileSync(join(cwd, "package.json"), "{}");
    execFileSync("npm", ["install", "--no-audit", "--no-fund", ...words], { cwd, stdio: "pipe" });
  });
  return join(folder, "node_modules");
}

/** Returns the node_modules directory for the lockfile in `directory`. */
export function installedFromLock(directory, flags = []) {
  const folder = cached(readFileSync(join(directory, "package-lock.json"), "utf8"), (cwd) => {
    for (const file of ["package.json", "package-lock.json"])
      cpSync(join(directory, file), join(cwd, file));
    const [npm, ...words] = npmCommand(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]);
    execFileSync(npm, [...words, ...flags], { cwd, stdio: "pipe" });
  });
  return join(folder, "node_modules");
}
