// The differences between operating systems that the scripts must know. They cannot use
// src/io/platform, because they run before it is built.
import { existsSync } from "node:fs";
import { dirname, join, sep } from "node:path";

export const isWindows = process.platform === "win32";

/** The command that runs Portal from the root of a clone. cmd.exe reads a slash as an option. */
export const toolName = join("bin", "portal");

/** Converts a path to the form with slashes, in which the scripts name and compare files. */
export function withSlashes(path) {
  return path.replaceAll(sep, "/");
}

/**
 * Returns the command line that runs npm. On Windows, npm is a batch file, which Node starts only
 * through a shell. The words must need no quoting.
 */
export function npmCommand(words) {
  if (!isWindows) return ["npm", ...words];
  const beside = join(dirname(process.execPath), "node_modules/npm/bin/npm-cli.js");
  const script = [process.env.npm_execpath ?? "", beside].find(
    (path) => path.endsWith("npm-cli.js") && existsSync(path),
  );
  if (script !== undefined) return [process.execPath, script, ...words];
  return [process.env.ComSpec ?? "cmd.exe", "/d", "/c", "npm", ...words];
}

/** The variables for a Portal process that `requestStop` is to stop. */
export const stoppableEnvironment = isWindows ? { PORTAL_SIGNALS: "messages" } : {};

/**
 * Sends a stop signal to a Portal process that has an IPC channel. On Windows, `kill` would terminate
 * it at once, so it gets the signal as a message (see src/main.ts).
 */
export function requestStop(child, signal) {
  if (!isWindows) child.kill(signal);
  else if (child.connected) child.send(signal === "SIGINT" ? signal : "SIGTERM", () => {});
}
