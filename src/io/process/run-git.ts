// Runs a short Git command, with limits on its time and output.

import { execFile } from "node:child_process";

/** Returns Git's output, or undefined if it fails. Status 1 only means that nothing matched. */
export function runGit(
  directory: string,
  words: string[],
  input = "",
): Promise<string | undefined> {
  const all = ["-C", directory, "--no-optional-locks", "-c", "core.fsmonitor=false", ...words];
  const options = { timeout: 10_000, maxBuffer: 2 ** 24, windowsHide: true };
  return new Promise((resolve) => {
    const { stdin } = execFile("git", all, options, (error, output) =>
      resolve(error && error.code !== 1 ? undefined : output),
    );
    stdin?.on("error", () => undefined).end(input);
  });
}
