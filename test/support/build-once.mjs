// Creates the files that test processes share, such as downloads and packages.
import { spawnSync } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";

/**
 * Returns `folder`. If it does not exist, `make` first fills an empty directory that then takes its
 * name, so an interrupted call leaves no partial result. Callers must not change the directory.
 */
export function buildOnce(folder, make) {
  if (existsSync(folder)) return folder;
  withLock(`${folder}.lock`, () => {
    if (existsSync(folder)) return;
    const draft = `${folder}.partial`;
    rmSync(draft, { recursive: true, force: true });
    mkdirSync(draft);
    make(draft);
    renameSync(draft, folder);
  });
  return folder;
}

/**
 * Calls the synchronous function `work` while no other process holds the lock file at `path`. A
 * system without the `flock` program takes no lock.
 */
export function withLock(path, work) {
  mkdirSync(dirname(path), { recursive: true });
  const file = openSync(path, "w");
  try {
    // The lock belongs to the open file, so it outlasts the program, but not this process.
    spawnSync("flock", ["3"], { stdio: ["ignore", "ignore", "inherit", file] });
    return work();
  } finally {
    closeSync(file);
  }
}
