// The restic repository that holds the backups of all servers. It works with restic 0.14, as in
// Debian 12, and later versions.
//
// Each backup of a server is one snapshot, whose host is the agent's name. It has these tags:
//
//     id=IDENTITY           the agent's identity, which a replacement with the same name does not share
//     cluster=ID            the store's cluster id, which a restored server does not share
//     store                 the store, which only servers with a member save
//     data=WORKER           that worker's kept data, which was pinned to this server at the time
//     unverified            the store was unreachable, so any of that data may be a stale copy
//     partial=WORKER        its dump or the copy of one of its databases has failed
//     stopped=WORKER@STAMP  no process used its data (see `stoppedTag`)
//
// Reads take no lock, so that a restore needs no write access and a dead server cannot block it.

import { utimes } from "node:fs/promises";
import { join } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { walkTree } from "../../io/disk/untrusted-tree.ts";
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

/** A writer that may have to wait for another's lock. */
export interface Writer {
  /** The tags that all snapshots of this server have. */
  readonly tags: readonly string[];
  warn(text: string): void;
  /** Whether the machine with this host name is a server of the cluster that is offline. */
  isDown(host: string): Promise<boolean>;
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
/** restic 0.14 waits for ever for a server or a mount that hangs. */
const idleMs = 300_000;
/** restic renews its lock every five minutes. */
const abandonedLockMinutes = 6;
const lockPattern = /already locked (exclusively )?by PID \d+ on (\S+).*\n.*\((?:(\d+)m[\d.]+s)?/;

export class Repository {
  readonly #options: RepositoryOptions;

  constructor(options: RepositoryOptions) {
    this.#options = options;
  }

  /** Checks that the key opens the repository, and creates a missing one if `mayCreate` is set. */
  async open(mayCreate: boolean): Promise<void> {
    const opened = await this.#run(["cat", "config", "--no-lock"], probeTimeoutMs);
    if (opened.exitCode === 0) return;
    if (!mayCreate)
      throw new OperationError(
        `Cannot find the earlier backups in ${this.#options.location}: ${causeOf(opened)}`,
        "mount its disk, or check the credentials. If the backups are lost, choose another directory or prefix",
      );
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
  async save(words: readonly string[], writer: Writer): Promise<string[]> {
    const result = await this.#runLocked(["backup", ...words], writer);
    if (result.exitCode !== 0 && result.exitCode !== 3) throw this.#failure("write to", result);
    // A running app may delete a file after restic has listed it. Only the text tells that apart.
    const lines = result.exitCode === 3 ? result.errors.split("\n") : [];
    return lines.filter((line) => !/no such file or directory$|at least one source/.test(line));
  }

  /** Thins out one server's backups. Those of its predecessor may be all that is left of an app. */
  async prune(writer: Writer): Promise<void> {
    const words = ["forget", "--prune", "--group-by=host", ...retention];
    const result = await this.#runLocked(words, writer);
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
    const hasSparse = (await this.#read(["restore", "--help"])).includes("--sparse");
    const flags = [`--target=${target}`, ...patterns, ...(hasSparse ? ["--sparse"] : [])];
    await this.#read(["restore", snapshot.short_id, ...flags]);
    if (!hasSparse) await digHoles(target);
  }

  readFile(snapshot: Snapshot, path: string): Promise<string> {
    return this.#read(["dump", snapshot.short_id, path]);
  }

  async #read(words: readonly string[], timeoutMs = 0): Promise<string> {
    const result = await this.#run([...words, "--no-lock"], timeoutMs);
    if (result.exitCode === 0) return result.output;
    if (!/no space left on device|disk quota exceeded/.test(result.errors))
      throw this.#failure("read from", result);
    const problem = `Cannot download the backup: this server's disk is full: ${causeOf(result)}`;
    throw new OperationError(problem, "free space, and repeat the command");
  }

  /**
   * Pruning and checking exclude all other writers, and restic 0.14 cannot wait for a lock.
   *
   * A lock is removed early only if its server is down and has also missed a renewal, because a
   * server that is merely cut off from the cluster may still be pruning. restic can only remove all
   * locks, so the lock must also be exclusive. There is then no other.
   */
  async #runLocked(words: readonly string[], writer: Writer): Promise<ProgramResult> {
    // A plain unlock removes only the locks of dead processes, and finds an unreachable server early.
    let unlock = ["unlock"];
    for (let attempt = 1; ; attempt++) {
      const unlocked = await this.#run(unlock, probeTimeoutMs);
      const result =
        unlocked.exitCode === 0 ? await this.#run([...words, `--tag=${writer.tags}`]) : unlocked;
      const [isLocked, isExclusive, host = "", minutes] = lockPattern.exec(result.errors) ?? [];
      if (!isLocked || attempt === lockWait.attempts) return result;
      if (attempt === 1) writer.warn(`${causeOf(result)}. Waiting for up to 40 minutes.`);
      const isAbandoned =
        isExclusive && Number(minutes) >= abandonedLockMinutes && (await writer.isDown(host));
      unlock = isAbandoned ? ["unlock", "--remove-all"] : ["unlock"];
      if (isAbandoned) writer.warn(`removing the lock of ${host}, which is down`);
      else await delay(systemClock, lockWait.pauseMs);
    }
  }

  #run(words: readonly string[], timeoutMs = 0): Promise<ProgramResult> {
    const { variables, key, cacheFolder } = this.#options;
    // The caller's own repository or credentials must not take precedence.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(RESTIC|AWS)_/.test(name));
    const env = { ...Object.fromEntries(inherited), ...variables, RESTIC_PASSWORD: key };
    const command = ["restic", "--quiet", `--cache-dir=${cacheFolder}`, ...words];
    return runProgram(command, { env, timeout: timeoutMs, idleMs });
  }

  #failure(action: string, result: ProgramResult): Error {
    const { location } = this.#options;
    const isMissing = location.startsWith("/") && /Is there a repository/.test(result.errors);
    const cause = isMissing ? "it has no backups, so its disk may not be mounted" : causeOf(result);
    return new OperationError(`cannot ${action} ${location}: ${cause}`);
  }
}

/** restic 0.14 writes sparse files in full. A file system without holes leaves them that way. */
function digHoles(folder: string): Promise<void> {
  return walkTree(folder, async (relative, stats, path) => {
    if (!stats.isFile() || stats.size < 2 ** 24) return true;
    await runProgram(["fallocate", "--dig-holes", join(folder, relative)]);
    await utimes(path, stats.atimeMs / 1000, stats.mtimeMs / 1000);
    return false;
  });
}

/**
 * Returns the last snapshot, or the one that `to` selects with an id or a time.
 *
 * The old servers of a restored cluster may return and write stale backups under the same names.
 * The snapshots of `cluster` therefore come first. Without any, the user must choose between two
 * clusters that were writing at the same time.
 */
export function chooseSnapshot(
  snapshots: readonly Snapshot[],
  what: string,
  to?: string,
  cluster?: string,
): Snapshot {
  if (to !== undefined && isSnapshotId(to)) {
    const found = snapshots.find(({ short_id }) => short_id === to);
    if (found) return found;
    const hint = "that id is unknown, or its backup has other contents. See `portal data list`";
    throw new OperationError(`There is no backup of ${what} with the id ${to}`, hint);
  }
  const untilMs = to === undefined ? Infinity : /^\d{4}-/.test(to) ? Date.parse(to) : Number.NaN;
  if (Number.isNaN(untilMs)) {
    const hint = "write a time like 2026-11-21T10:30:00Z";
    throw new UsageError(`--to: "${to}" is neither a backup's id nor a time`, hint);
  }
  // Times are shown in whole seconds, and such a time must select the backup that it stands for.
  const earlier = snapshots.filter((it) => Date.parse(timeOf(it)) <= untilMs);
  const found = earlier.findLast((it) => cluster && clusterOf(it) === cluster) ?? earlier.at(-1);
  if (!found) {
    const hint = snapshots[0] && `the earliest backup is from ${timeOf(snapshots[0])}`;
    throw new OperationError(`There is no backup of ${what}${to ? ` for --to ${to}` : ""}`, hint);
  }
  const first = earlier.findIndex((it) => clusterOf(it) === clusterOf(found));
  const rival = earlier.slice(first).findLast((it) => clusterOf(it) !== clusterOf(found));
  const isRecent = rival && Date.parse(found.time) - Date.parse(rival.time) < 86_400_000;
  if (!isRecent || (cluster && clusterOf(found) === cluster)) return found;
  const choices = [rival, found].map((it) => `--to ${it.short_id} (${timeOf(it)})`).join(" or ");
  throw new OperationError(`Two clusters have written backups of ${what}`, `choose ${choices}`);
}

export function isSnapshotId(text: string): boolean {
  return /^[0-9a-f]{8}$/.test(text);
}

export function clusterOf({ tags }: Snapshot): string | undefined {
  return tags?.find((tag) => tag.startsWith("cluster="))?.slice("cluster=".length);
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
