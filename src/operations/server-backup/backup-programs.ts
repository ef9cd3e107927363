// Checks the versions of the programs that backups and restores run.

import { OperationError } from "../../base/operation-error.ts";
import { runProgram } from "../../io/process/run-program.ts";

/** restic 0.14 is the first that reads compressed repositories. sqlite3 3.37 adds `-safe`. */
const programs = [
  { command: ["restic", "version"], minVersion: "0.14" },
  { command: ["sqlite3", "-version"], minVersion: "3.37" },
];

/** Rejects with an OperationError if restic or sqlite3 is missing or too old. An unknown version passes. */
export async function checkBackupPrograms(run = runProgram): Promise<void> {
  const problems: string[] = [];
  for (const { command, minVersion } of programs) {
    const { exitCode, output } = await run(command, { timeout: 60_000 });
    const version = versionIn(output);
    if (exitCode !== 0) problems.push(`${command[0]} is not installed or does not run`);
    else if (version !== undefined && !isAtLeast(version, minVersion))
      problems.push(`${command[0]} ${version} is older than ${minVersion}`);
  }
  if (problems.length === 0) return;
  throw new OperationError(
    `Backups need restic and sqlite3, but ${problems.join(", and ")}`,
    "run `sudo apt install restic sqlite3` on every server. If the distribution's version is too old, put a newer one in /usr/local/bin",
  );
}

/** Finds the line in which restic or sqlite3 states its version. Other lines may have numbers too. */
export function versionIn(output: string): string | undefined {
  return /(?<=^restic v?)\d+\.\d[.\d]*|^\d+\.\d[.\d]*(?= \d{4}-|$)/m.exec(output)?.[0];
}

/** Compares the major and minor numbers of two versions. */
export function isAtLeast(actual: string, minVersion: string): boolean {
  const rankOf = (version: string) => {
    const [major, minor] = version.split(".");
    return Number(major) * 1000 + Number(minor);
  };
  return rankOf(actual) >= rankOf(minVersion);
}
