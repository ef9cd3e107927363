// What has to be there before a process can be started, looked at beforehand: the system's own errors ("ENOENT") do
// not say whether it was the program, the folder or the user.

import { execFile } from "node:child_process";
import { accessSync, constants, statSync } from "node:fs";
import { isAbsolute, join, resolve } from "node:path";
import { promisify } from "node:util";
import { Status, StatusError } from "../base/status.ts";

/** Whom a process runs as; empty: as this one. */
export interface RunsAs {
  readonly uid?: number;
  readonly gid?: number;
  /** Variables that follow from it. */
  readonly environment?: Readonly<Record<string, string>>;
}

const DEFAULT_PATH = "/usr/local/bin:/usr/bin:/bin";

/** Throws FAILED_PRECONDITION when it is no folder. */
export function requireFolder(path: string): void {
  if (!statSync(path, { throwIfNoEntry: false })?.isDirectory()) {
    throw missing(`the directory ${path} is not there`);
  }
}

/** Throws FAILED_PRECONDITION when the program is not there or is no program. */
export function findProgram(options: {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory?: string | undefined;
}): void {
  const name = options.command[0] ?? "";
  const directory = options.directory ?? ".";
  if (name.includes("/")) {
    const path = isAbsolute(name) ? name : resolve(directory, name);
    if (!statSync(path, { throwIfNoEntry: false })) throw missing(`there is no program ${path}`);
    if (!isProgram(path)) throw missing(`${path} is not executable (chmod +x)`);
    return;
  }
  const path = options.environment.PATH ?? DEFAULT_PATH;
  const folders = path.split(":").map((folder) => resolve(directory, folder));
  if (name !== "" && folders.some((folder) => isProgram(join(folder, name)))) return;
  throw missing(`there is no program "${name}" in the PATH (${path})`);
}

export function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** Throws FAILED_PRECONDITION when there is no such user, or when this process may not become it. */
export async function findUser(user: string): Promise<RunsAs> {
  if (!/^[A-Za-z0-9_][A-Za-z0-9_.-]*\$?$/.test(user)) throw missing(`"${user}" is no user name`);
  const { uid, gid, home } = await askForUser(user);
  const own = process.getuid?.();
  if (own === uid) return {};
  if (own !== 0) {
    throw missing(`only root may start processes as ${user}: run the agent as root or as ${user}`);
  }
  return { uid, gid, environment: { HOME: home, USER: user, LOGNAME: user } };
}

async function askForUser(user: string): Promise<{ uid: number; gid: number; home: string }> {
  // `id` knows all sources of users that the system has; the shell's ~user as well.
  const script = 'id -u "$1" && id -g "$1" && eval "echo ~$(id -un "$1")"';
  try {
    const { stdout } = await promisify(execFile)("/bin/sh", ["-c", script, "sh", user]);
    const [uid, gid, home = "/"] = stdout.trim().split("\n");
    return { uid: Number(uid), gid: Number(gid), home: home.startsWith("/") ? home : "/" };
  } catch (error) {
    throw missing(`there is no user ${user}`, error);
  }
}

function missing(what: string, cause?: unknown): StatusError {
  return new StatusError(Status.FAILED_PRECONDITION, `Cannot start: ${what}`, { cause });
}
