// A mark is a random number that a process and all its descendants inherit. It identifies them even
// after they have left the session and lost their parents.
//
// The mark is carried in two ways, because either can be lost. It is an environment variable, but
// some programs clear or overwrite their environment (`env -i`, nginx). It is also the soft limit
// on resident memory, which Linux shows in /proc and has not enforced since 2.4.30 (see
// getrlimit(2)). That limit is reset by some logins and cannot exceed a hard limit.

import { randomInt } from "node:crypto";
import { platform } from "../platform/platform.ts";

export const markVariable = "PORTAL_RUN";
/**
 * Processes that an earlier release started have no mark. This variable, which holds the instance's
 * directory, serves as one.
 */
export const directoryVariable = "PORTAL_FOLDER";

/**
 * The smallest mark. As a limit in KiB, it is far above any real memory, because some programs size
 * their buffers by that limit.
 */
const minMark = 2 ** 47;

/**
 * The shell command that sets the limit before the program starts. It is empty outside Linux, where
 * the limit might be enforced.
 */
export const setMarkScript =
  platform.processes === "proc" ? `ulimit -S -m "$${markVariable}" 2>/dev/null; ` : "";

export function randomMark(): string {
  return String(randomInt(minMark, 2 * minMark));
}

/** Extracts the marks from the contents of /proc/PID/environ and /proc/PID/limits. */
export function marksIn(environment = "", limits = ""): string[] {
  const variables = environment.split("\0");
  const read = (name: string) =>
    variables.find((one) => one.startsWith(`${name}=`))?.slice(name.length + 1);
  const bytes = /^Max resident set +(\d+)/m.exec(limits)?.[1];
  const marks = [
    read(markVariable) ?? read(directoryVariable),
    bytes && String(BigInt(bytes) / 1024n),
  ];
  return [...new Set(marks)].filter((mark) => mark !== undefined);
}
