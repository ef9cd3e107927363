// A number that is drawn for a process and that all its descendants inherit, so that they are found when they have left
// its session and lost their parents. It travels twice. Programs drop or overwrite their environment (`env -i`, nginx), so
// it is also the soft limit on resident memory: Linux shows that in /proc, and has not enforced it since 2.4.30
// (getrlimit(2)). The limit in turn is reset by some logins, and can not be set above a hard one.

import { randomInt } from "node:crypto";

export const markVariable = "PORTAL_RUN";
/** Stands in for the mark of what an earlier version has started: the folder of the instance. */
export const directoryVariable = "PORTAL_FOLDER";

/** In KiB, far beyond any memory: some programs size their buffers by the limit. */
const minMark = 2 ** 47;

/** For the shell that becomes the program. Other systems may take the limit for one. */
export const setMarkScript =
  process.platform === "linux" ? `ulimit -S -m "$${markVariable}" 2>/dev/null; ` : "";

export function randomMark(): string {
  return String(randomInt(minMark, 2 * minMark));
}

/** Of /proc/PID/environ and /proc/PID/limits. */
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
