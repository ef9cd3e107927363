// Starts a program as another user, with all groups that a login would give it. Node drops the supplementary groups when
// it changes the user, so for users who have some, util-linux's setpriv does the change.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { preconditionError } from "./spawn-checks.ts";

type Variables = Readonly<Record<string, string>>;

/** Whom a process runs as; empty: as this one. */
export interface RunsAs {
  readonly uid?: number;
  readonly gid?: number;
  /** Where there are more than `gid`, with the path of the program that can set them. */
  readonly groups?: { readonly ids: readonly number[]; readonly setpriv: string };
  /** Variables that follow from it. */
  readonly environment?: Variables;
  /** What it has to do without. */
  readonly warning?: string;
}

/** `id` knows all sources of users that the system has; the shell's ~user as well. BusyBox's setpriv changes no user. */
const lookupScript = `id -u "$1" && id -g "$1" && id -G "$1" && eval "echo ~$(id -un "$1")" || exit
case $(setpriv --help 2>&1) in *--reuid*) command -v setpriv;; esac`;

/** Throws FAILED_PRECONDITION when there is no such user, or when this process may not become it. */
export async function findUser(user: string): Promise<RunsAs> {
  if (!/^[A-Za-z0-9_][A-Za-z0-9_.-]*\$?$/.test(user))
    throw preconditionError(`"${user}" is no user name`);
  const { stdout } = await promisify(execFile)("/bin/sh", ["-c", lookupScript, "sh", user]).catch(
    (error) => {
      throw preconditionError(`there is no user ${user}`, error);
    },
  );
  const [uid, gid, groups = "", home = "", setpriv = ""] = stdout.trim().split("\n");
  const own = process.getuid?.();
  if (own === Number(uid)) return {};
  if (own !== 0) {
    throw preconditionError(
      `only root may start processes as ${user}: run the agent as root or as ${user}`,
    );
  }
  const environment = { HOME: home.startsWith("/") ? home : "/", USER: user, LOGNAME: user };
  const found = { uid: Number(uid), gid: Number(gid), environment };
  if (groups === gid) return found;
  if (setpriv.startsWith("/"))
    return { ...found, groups: { ids: groups.split(" ").map(Number), setpriv } };
  return {
    ...found,
    warning: `runs without the other groups of ${user}: install setpriv (util-linux)`,
  };
}

/** What to give `spawn`. The program keeps the pid. */
export function commandAs(runsAs: RunsAs, command: readonly string[], environment: Variables) {
  const { uid, gid, groups } = runsAs;
  const env = { ...runsAs.environment, ...environment };
  if (groups === undefined) return { command, env, uid, gid };
  // setpriv is still root, and would obey LD_PRELOAD; arguments are for all to see. So the variables pass it under other
  // names, and get their own from a shell that is the user's.
  const wrapped = Object.entries(env)
    .filter(([name]) => /^[A-Za-z_]\w*$/.test(name))
    .map(([name, value], at) => [`PORTAL_${at}`, `${name}=${value}`] as const);
  const unwrap = wrapped.map(([name]) => `export "$${name}"; unset ${name}; `).join("");
  const change = [`--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.ids.join(",")}`];
  return {
    command: [
      groups.setpriv,
      ...change,
      "--",
      "/bin/sh",
      "-c",
      `${unwrap}exec "$@"`,
      "sh",
      ...command,
    ],
    env: Object.fromEntries(wrapped),
  };
}
