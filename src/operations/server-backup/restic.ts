// Starts restic for one repository. Callers decide by exit codes and JSON output, which restic
// documents. Its other output is only shown to the user.

import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile, readlink } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { OperationError } from "../../base/operation-error.ts";
import {
  type ProgramOptions,
  type ProgramResult,
  runProgram,
} from "../../io/process/run-program.ts";
import { isAtLeast, versionIn } from "./backup-programs.ts";
import { idLines } from "./restic-output.ts";

export interface RepositoryOptions {
  /** The location as the user wrote it. */
  readonly location: string;
  /** The variables that give restic its address and credentials. */
  readonly variables: Readonly<Record<string, string>>;
  readonly key: string;
  readonly cacheFolder: string;
  /** The server that writes, for the name in its locks. */
  readonly server?: { readonly agent: string; readonly identity: string };
  /** Kills restic. The pending call rejects with the signal's reason once restic has exited. */
  readonly signal?: AbortSignal | undefined;
}

export type ResticOptions = Pick<ProgramOptions, "timeout" | "idleMs"> & {
  /** Replaces `runProgram`, for example to connect a stream. */
  readonly run?: typeof runProgram;
};

/** Newer versions of restic would retry an unreachable server for 15 minutes. */
export const probe = { timeout: 90_000 };
/** restic 0.14 waits forever for a server or a mount that hangs. */
const idleMs = 300_000;

export class Restic {
  readonly options: RepositoryOptions;
  #privateHostName: Promise<string | undefined> | undefined;
  #version: Promise<string> | undefined;

  constructor(options: RepositoryOptions) {
    this.options = options;
  }

  /**
   * Returns the host name that restic has in a UTS namespace of its own, or undefined if this process
   * may not create one. The name stands for one boot of one PID namespace, because only there does a
   * lock's process id have a meaning. Clones of an image and restored servers share everything else.
   */
  privateHostName(): Promise<string | undefined> {
    this.#privateHostName ??= (async () => {
      const { agent = hostname(), identity } = this.options.server ?? {};
      const boot = await readFile("/proc/sys/kernel/random/boot_id", "utf8");
      const scope = [boot, await readlink("/proc/self/ns/pid"), identity].join();
      const digest = createHash("sha256").update(scope).digest("hex").slice(0, 12);
      const name = `${agent.replace(/[^a-z\d]/gi, "-").slice(0, 40)}-${digest}`;
      const command = withHostName(name, ["true"]);
      return (await runProgram(command, { env: this.#env() })).exitCode === 0 ? name : undefined;
    })().catch(() => undefined);
    return this.#privateHostName;
  }

  async isAtLeast(version: string): Promise<boolean> {
    this.#version ??= this.read(["version"]);
    return isAtLeast(versionIn(await this.#version) ?? "", version);
  }

  /** Rejects only if the signal is aborted. */
  async run(
    words: readonly string[],
    { run = runProgram, ...options }: ResticOptions = {},
  ): Promise<ProgramResult> {
    const { cacheFolder, signal } = this.options;
    const restic = ["restic", "--quiet", `--cache-dir=${cacheFolder}`, ...words];
    const name = words.includes("--no-lock") ? undefined : await this.privateHostName();
    const command = name === undefined ? restic : withHostName(name, restic);
    signal?.throwIfAborted();
    const result = await run(command, { env: this.#env(), idleMs, signal, ...options });
    signal?.throwIfAborted();
    return result;
  }

  /** Returns the output of a command that needs no lock, and rejects if the command fails. */
  async read(words: readonly string[], options?: ResticOptions): Promise<string> {
    const result = await this.run([...words, "--no-lock"], options);
    if (result.exitCode !== 0) throw this.failure("read from", result);
    return result.output;
  }

  /** Lists the ids of the repository's files of one type. */
  async listIds(type: "locks" | "packs" | "snapshots", options?: ResticOptions) {
    return idLines(await this.read(["list", type], options));
  }

  failure(action: string, result: ProgramResult): OperationError {
    const { location } = this.options;
    // The location is a mount that may hang, unless restic has exited without being killed.
    const isLocal = location.startsWith("/") && result.exitCode !== undefined;
    const isMissing = isLocal && !existsSync(join(location, "config"));
    const cause = isMissing ? "it has no backups, so its disk may not be mounted" : causeOf(result);
    return new OperationError(`cannot ${action} ${location}: ${cause}`);
  }

  #env() {
    const { variables, key } = this.options;
    // The caller's own repository or credentials must not take precedence.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(RESTIC|AWS)_/.test(name));
    return { ...Object.fromEntries(inherited), ...variables, RESTIC_PASSWORD: key };
  }
}

/** Chooses the line to show. restic prints retries before its fatal error, and advice after it. */
export function causeOf({ errors }: ProgramResult): string {
  const lines = errors.split("\n").map((line) => String(parseJsonObject(line)?.message ?? line));
  const first = lines.find((line) => !/signal \w+ received/.test(line)) ?? "";
  const fatal = /^Fatal: (.+)/m.exec(lines.join("\n"))?.[1];
  // The count of a restore's errors does not name their cause, such as a full disk.
  return (fatal === undefined || /^There were/.test(fatal) ? first : fatal).slice(0, 500);
}

/** Every step executes the next, so restic keeps the process id that its caller watches. */
function withHostName(name: string, command: readonly string[]): string[] {
  return ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', name, ...command];
}
