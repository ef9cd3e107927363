// Installs the system programs that some test suites need from Debian packages, or reports which
// ones are missing.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { say } from "./support.mjs";

/** apt fails instead of waiting if it is already running, so every call first locks this path. */
const aptLock = "/var/cache/apt";

/**
 * Ensures that the given packages are present. `needs` maps each package to a command or absolute
 * path that it provides. Throws an error with the install command if they cannot be installed.
 */
export function needPackages(needs) {
  const missing = () => Object.keys(needs).filter((name) => !isThere(needs[name]));
  const packages = missing();
  if (packages.length === 0) return;
  const command = ["apt-get", "install", "--yes", "--no-install-recommends", ...packages];
  if (process.getuid?.() === 0 && isThere("apt-get")) {
    say(`installing ${packages.join(" ")} ...`);
    const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" };
    const install = () => spawnSync("flock", [aptLock, ...command], { env, encoding: "utf8" });
    if (install().status !== 0) {
      // The package lists may be missing or out of date.
      spawnSync("flock", [aptLock, "apt-get", "update"], { env });
      install();
    }
  }
  const left = missing();
  if (left.length > 0) throw new Error(`Not found: ${left.join(", ")}. Run: ${command.join(" ")}`);
}

/** Saves the packages' files in the directory `cwd`, without installing them. */
export function downloadPackages(names, cwd) {
  const command = ["apt-get", "download", ...names];
  const fetch = () => execFileSync("flock", [aptLock, ...command], { cwd, stdio: "pipe" });
  try {
    fetch();
  } catch {
    // The package lists may be missing or out of date.
    spawnSync("flock", [aptLock, "apt-get", "update"]);
    fetch();
  }
}

function isThere(what) {
  if (what.startsWith("/")) return existsSync(what);
  return spawnSync("sh", ["-c", `command -v ${what}`]).status === 0;
}
