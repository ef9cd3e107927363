// The files and administrative commands of this machine, as `portal setup` uses them.

import { execFile } from "node:child_process";
import { chmod, readFile, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { OperationError } from "../../base/operation-error.ts";
import { systemDisk } from "../disk/disk.ts";
import { writeTextFile } from "../disk/text-file.ts";

export interface Host {
  /** Returns undefined if the file does not exist. */
  read(path: string): Promise<string | undefined>;
  /** Replaces a file atomically and durably. Only its owner can read it, unless it is public. */
  write(path: string, text: string, access?: "public"): Promise<void>;
  remove(path: string): Promise<void>;
  /** Returns a command's trimmed output. Rejects with an OperationError if it fails or hangs. */
  run(program: string, ...words: string[]): Promise<string>;
}

const commandTimeoutMs = 120_000;
/** This is systemd's PATH, so a command that is found here is also found by a service. */
const env = { PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" };

export const systemHost: Host = {
  read: (path) =>
    readFile(path, "utf8").catch((error) =>
      error.code === "ENOENT" ? undefined : Promise.reject(error),
    ),
  async write(path, text, access) {
    // Services must be able to enter the directories, whatever the caller's umask is.
    await systemHost.run("install", "-d", dirname(path));
    await writeTextFile(systemDisk, path, text, { durable: true });
    if (access === "public") await chmod(path, 0o644);
  },
  remove: (path) => rm(path, { force: true }),
  run: (program, ...words) =>
    new Promise((resolve, reject) => {
      execFile(program, words, { env, timeout: commandTimeoutMs }, (error, stdout, stderr) => {
        if (!error) return resolve(stdout.trim());
        const cause = error.killed ? "it timed out" : stderr.trim() || error.code;
        reject(new OperationError(`\`${[program, ...words].join(" ")}\` failed: ${cause}`));
      });
    }),
};
