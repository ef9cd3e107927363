// Checks the preconditions for starting a process. The system's own error (ENOENT) would not say
// whether the program, the directory or the user is missing.

import { accessSync, constants, existsSync, statSync } from "node:fs";
import { isAbsolute, join, resolve } from "node:path";
import { Status, StatusError } from "../../base/status.ts";
import { platform } from "../platform/platform.ts";

const defaultPath = "/usr/local/bin:/usr/bin:/bin";

/** Throws FAILED_PRECONDITION if this system lacks a part that supervising processes needs. */
export function requireSupervision(): void {
  const missing = [
    ...(platform.processes !== "jobs" && !existsSync("/bin/sh") ? ["/bin/sh"] : []),
    ...(platform.processes === "proc" && !existsSync("/proc/self/stat") ? ["/proc"] : []),
  ];
  if (missing.length === 0) return;
  throw preconditionError(
    `Cannot run workers: this system lacks ${missing.join(" and ")}. ` +
      "Run the agent in an image that has a shell, with /proc mounted.",
  );
}

/** Throws FAILED_PRECONDITION if `path` is not a directory. */
export function requireDirectory(path: string): void {
  if (!statSync(path, { throwIfNoEntry: false })?.isDirectory()) {
    throw preconditionError(`the directory ${path} does not exist`);
  }
}

/** Throws FAILED_PRECONDITION if the program does not exist or is not executable. */
export function requireProgram(options: {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory?: string | undefined;
}): void {
  // On Windows, `platform.toSpawn` searches for the program and reports the same errors.
  if (platform.processes === "jobs") return;
  const name = options.command[0] ?? "";
  const directory = options.directory ?? ".";
  if (name.includes("/")) {
    const path = isAbsolute(name) ? name : resolve(directory, name);
    if (!statSync(path, { throwIfNoEntry: false }))
      throw preconditionError(`there is no program ${path}`);
    if (!isProgram(path)) throw preconditionError(`${path} is not executable (chmod +x)`);
    return;
  }
  const path = options.environment.PATH ?? defaultPath;
  const directories = path.split(":").map((folder) => resolve(directory, folder));
  if (name !== "" && directories.some((folder) => isProgram(join(folder, name)))) return;
  throw preconditionError(`there is no program "${name}" in the PATH (${path})`);
}

export function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

export function noOtherUsers(user: string): StatusError {
  return preconditionError(
    `on Windows, processes cannot be started as another user: remove that setting, and run the agent as ${user}`,
  );
}

export function preconditionError(what: string, cause?: unknown): StatusError {
  return new StatusError(Status.FAILED_PRECONDITION, `Cannot start: ${what}`, { cause });
}
