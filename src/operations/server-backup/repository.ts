// The restic repository that holds the backups of all servers. It works with restic 0.14, as in
// Debian 12, and later versions.
//
// Each backup of a server is one snapshot, whose host is the agent's name. It has these tags:
//
//     id=IDENTITY      the agent's identity, which a replacement with the same name does not share
//     store            the store, which only servers with a member save
//     data=WORKER      that worker's kept data, which was pinned to this server at the time
//     partial=WORKER   its dump or the copy of one of its databases has failed
//
// Reads take no lock, so that a restore needs no write access and a dead server cannot block it.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { type ProgramResult, runProgram } from "../../io/process/run-program.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

export interface RepositoryOptions {
  /** The location as the user wrote it. */
  readonly location: string;
  /** The variables that give restic its address and credentials. */
  readonly variables: Readonly<Record<string, string>>;
  readonly key: string;
  readonly cacheFolder: string;
}

/** These are restic's own field names. */
export interface Snapshot {
  readonly short_id: string;
  readonly time: string;
  readonly hostname: string;
  readonly paths: readonly string[];
  readonly tags?: readonly string[];
}

const retention = ["--keep-within=2d", "--keep-daily=14", "--keep-weekly=8", "--keep-monthly=6"];
/** restic takes a lock for stale after 30 minutes, so this outlasts that of a server that has died. */
const lockWait = { attempts: 80, pauseMs: 30_000 };
/** Newer versions of restic would retry an unreachable server for 15 minutes. */
const probeTimeoutMs = 90_000;

export class Repository {
  readonly #options: RepositoryOptions;

  constructor(options: RepositoryOptions) {
    this.#options = options;
  }

  /** Creates the repository unless the key opens one. */
  async create(): Promise<void> {
    const opened = await this.#run(["cat", "config", "--no-lock"], probeTimeoutMs);
    if (opened.exitCode === 0) return;
    // A server that did not answer in time may well have a repository.
    const created = opened.exitCode && (await this.#run(["init"], probeTimeoutMs));
    if (created && created.exitCode === 0) return;
    const causes = created ? `${causeOf(opened)}\n  ${causeOf(created)}` : causeOf(opened);
    throw new OperationError(
      `Cannot back up to ${this.#options.location}:\n  ${causes}`,
      "check the location and the credentials. If it holds the backups of another site, choose another prefix, or restore them on an empty server with `portal setup --restore`",
    );
  }

  /** Returns restic's messages about the files that it could not read. The snapshot lacks those. */
  async save(words: readonly string[]): Promise<string[]> {
    const result = await this.#runLocked(["backup", ...words]);
    if (result.exitCode !== 0 && result.exitCode !== 3) throw this.#failure("write to", result);
    // A running app may delete a file after restic has listed it. Only the text tells that apart.
    const lines = result.exitCode === 3 ? result.errors.split("\n") : [];
    return lines.filter((line) => !/no such file or directory$|at least one source/.test(line));
  }

  /** Thins out one server's backups. Those of its predecessor may be all that is left of an app. */
  async prune(identity: string): Promise<void> {
    const words = ["forget", "--prune", "--group-by=host", `--tag=id=${identity}`, ...retention];
    const result = await this.#runLocked(words);
    if (result.exitCode !== 0) throw this.#failure("remove old backups from", result);
  }

  /** Returns the snapshots, oldest first. */
  async list(): Promise<Snapshot[]> {
    await this.#read(["cat", "config"], probeTimeoutMs);
    const snapshots: Snapshot[] = JSON.parse(await this.#read(["snapshots", "--json"]));
    return snapshots.sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
  }

  /** Recreates the given paths, or else all, below the directory `target`. */
  async download(snapshot: Snapshot, target: string, paths: readonly string[] = []): Promise<void> {
    const patterns = paths.map((path) => `--include=${literalPattern(path)}`);
    await this.#read(["restore", snapshot.short_id, `--target=${target}`, ...patterns]);
  }

  readFile(snapshot: Snapshot, path: string): Promise<string> {
    return this.#read(["dump", snapshot.short_id, path]);
  }

  async #read(words: readonly string[], timeoutMs = 0): Promise<string> {
    const result = await this.#run([...words, "--no-lock"], timeoutMs);
    if (result.exitCode !== 0) throw this.#failure("read from", result);
    return result.output;
  }

  /** Pruning excludes the backups of other servers, and restic 0.14 cannot wait for a lock. */
  async #runLocked(words: readonly string[]): Promise<ProgramResult> {
    for (let attempt = 1; ; attempt++) {
      // This removes only the locks of dead processes, and finds an unreachable server early.
      const unlocked = await this.#run(["unlock"], probeTimeoutMs);
      const result = unlocked.exitCode === 0 ? await this.#run(words) : unlocked;
      if (!/is already locked/.test(result.errors) || attempt === lockWait.attempts) return result;
      await delay(systemClock, lockWait.pauseMs);
    }
  }

  #run(words: readonly string[], timeoutMs = 0): Promise<ProgramResult> {
    const { variables, key, cacheFolder } = this.#options;
    // The caller's own repository or credentials must not take precedence.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(RESTIC|AWS)_/.test(name));
    const env = { ...Object.fromEntries(inherited), ...variables, RESTIC_PASSWORD: key };
    const command = ["restic", "--quiet", `--cache-dir=${cacheFolder}`, ...words];
    return runProgram(command, { env, timeout: timeoutMs });
  }

  #failure(action: string, result: ProgramResult): Error {
    return new OperationError(`cannot ${action} ${this.#options.location}: ${causeOf(result)}`);
  }
}

/** Returns the last snapshot, or the one that `to` selects with an id or a time. */
export function chooseSnapshot(
  snapshots: readonly Snapshot[],
  what: string,
  to?: string,
): Snapshot {
  const isId = /^[0-9a-f]{8}$/.test(to ?? "");
  const untilMs = to === undefined ? Infinity : /^\d{4}-/.test(to) ? Date.parse(to) : Number.NaN;
  if (!isId && Number.isNaN(untilMs)) {
    const hint = "write a time like 2026-11-21T10:30:00Z";
    throw new UsageError(`--to: "${to}" is neither a backup's id nor a time`, hint);
  }
  // Times are shown in whole seconds, and such a time must select the backup that it stands for.
  const found = snapshots.findLast((it) =>
    isId ? it.short_id === to : Date.parse(timeOf(it)) <= untilMs,
  );
  if (found) return found;
  const hint = snapshots[0] && `the earliest backup is from ${timeOf(snapshots[0])}`;
  throw new OperationError(`There is no backup of ${what}${to ? ` for --to ${to}` : ""}`, hint);
}

export function timeOf({ time }: Snapshot): string {
  return new Date(time).toISOString().replace(/\.\d+/, "");
}

/** Lists the workers whose data the snapshot has, and those for which a part of it has failed. */
export function workersIn({ tags = [] }: Snapshot) {
  const values = (name: string) =>
    tags.flatMap((tag) => (tag.startsWith(name) ? tag.slice(name.length) : []));
  return { data: values("data="), partial: [...new Set(values("partial="))] };
}

/** Escapes a path for --include or --exclude. */
export function literalPattern(path: string): string {
  return path.replace(/[\\*?[]/g, "\\$&");
}

/** restic prints retries before its fatal error, and advice after it. */
function causeOf({ errors }: ProgramResult): string {
  const first = errors.split("\n").find((line) => !/signal \w+ received/.test(line)) ?? "";
  const fatal = /^Fatal: (.+)/m.exec(errors)?.[1];
  // The count of a restore's errors does not name their cause, such as a full disk.
  return (fatal === undefined || /^There were/.test(fatal) ? first : fatal).slice(0, 500);
}
