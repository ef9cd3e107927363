// The restic repository that holds the backups of all servers. It works with restic 0.14, as in
// Debian 12, and later versions.
//
// Each backup of a server is one snapshot, whose host is the agent's name. It has these tags:
//
//     id=IDENTITY           the agent's identity, which a replacement with the same name does not share
//     cluster=ID            the store's cluster id, which a restored server does not share
//     store                 the store, which only servers with a member save
//     manifest              the manifest of the kept data (see snapshot-data.ts), which 0.4.0 lacks
//     data=WORKER           every kept path of that worker, which was pinned to this server at the time
//     home=APP              that app's home directory on this server, without caches (see collect-homes.ts)
//     unverified            the store was unreachable, so any of that data may be a stale copy
//     partial=WORKER        its dump or the copy of one of its databases has failed
//     stopped=WORKER@STAMP  no process used its data (see `stoppedTag`)
//     damaged               the repository has lost a part of the snapshot (see verify-backup.ts)
//
// Reads take no lock, so that a restore needs no write access and a dead server cannot block it.

import { utimes } from "node:fs/promises";
import { join } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { freeBytesIn } from "../../io/disk/no-space.ts";
import { walkTree } from "../../io/disk/untrusted-tree.ts";
import { type ProgramResult, runProgram } from "../../io/process/run-program.ts";
import { runLocked } from "./repository-locks.ts";
import { causeOf, probe, type RepositoryOptions, Restic, type ResticOptions } from "./restic.ts";
import { jsonArray, jsonLines } from "./restic-output.ts";

export type { RepositoryOptions };

/** A writer that may have to wait for another's lock. */
export interface Writer {
  /** The tags that all snapshots of this server have. */
  readonly tags: readonly string[];
  warn(text: string): void;
}

/** These are restic's own field names. */
export interface Snapshot {
  readonly short_id: string;
  readonly time: string;
  readonly hostname: string;
  readonly paths: readonly string[];
  readonly tags?: readonly string[];
}

export interface SavedSnapshot {
  /** The snapshot's short id. */
  readonly id: string;
  /** The files that restic could not read, and that the snapshot lacks, with its messages. */
  readonly unread: readonly { readonly path: string; readonly message: string }[];
}

/** restic 0.14 retries each lost file for a minute, which only a damaged repository should cut short. */
const impatient = { idleMs: 10_000 };
/** A download that leaves less space than this has failed for lack of it. */
const minFreeBytes = 2 ** 20;
/** restic has written a snapshot, but could not read all files. */
const incompleteCode = 3;

export class Repository {
  readonly restic: Restic;
  #isIntact: Promise<boolean> | undefined;

  constructor(options: RepositoryOptions) {
    this.restic = new Restic(options);
  }

  /** Checks that the key opens the repository, and creates a missing one if `mayCreate` is set. */
  async open(mayCreate: boolean): Promise<void> {
    const { location } = this.restic.options;
    const opened = await this.restic.run(["cat", "config", "--no-lock"], probe);
    if (opened.exitCode === 0) return;
    if (!mayCreate)
      throw new OperationError(
        `Cannot find the earlier backups in ${location}: ${causeOf(opened)}`,
        "mount its disk, or check the credentials. If the backups are lost, choose another directory or prefix",
      );
    // A server that did not answer in time may well have a repository.
    const created = opened.exitCode && (await this.restic.run(["init"], probe));
    if (created && created.exitCode === 0) return;
    const causes = created ? `${causeOf(opened)}\n  ${causeOf(created)}` : causeOf(opened);
    throw new OperationError(
      `Cannot back up to ${location}:\n  ${causes}`,
      "check the location and the credentials. If it holds the backups of another site, choose another prefix, or restore them on an empty server with `portal setup --restore`",
    );
  }

  /** Writes a snapshot with the writer's tags. `words` are the arguments of `restic backup`. */
  async save(words: readonly string[], { tags, warn }: Writer): Promise<SavedSnapshot> {
    const command = ["backup", "--json", `--tag=${tags}`, ...words];
    const result = await runLocked(this.restic, command, warn);
    const id = jsonLines(result.output).find((it) => it.message_type === "summary")?.snapshot_id;
    if ((result.exitCode !== 0 && result.exitCode !== incompleteCode) || typeof id !== "string")
      throw this.restic.failure("write to", result);
    const unread = jsonLines(result.errors)
      .filter((it) => it.message_type === "error")
      .map((it) => ({ path: String(it.item), message: JSON.stringify(it.error) }));
    if (unread.length === 0) unread.push({ path: "/", message: causeOf(result) });
    return { id: id.slice(0, 8), unread: result.exitCode === incompleteCode ? unread : [] };
  }

  /**
   * Returns the output of a command that takes a lock, and rejects if it fails. It adds no tags. A
   * command that fails is repeated, because another server may have taken its lock first.
   */
  async write(words: readonly string[], { warn }: Writer, run = runProgram): Promise<string> {
    const result = await runLocked(this.restic, words, warn, { run });
    if (result.exitCode !== 0) throw this.restic.failure("write to", result);
    return result.output;
  }

  /** Returns the output of a command that needs no lock, and rejects if it fails. */
  read(words: readonly string[], run = runProgram): Promise<string> {
    return this.restic.read(words, { run });
  }

  /** Returns the snapshots, oldest first. */
  async list(): Promise<Snapshot[]> {
    await this.restic.read(["cat", "config"], probe);
    const snapshots = jsonArray<Snapshot>(await this.read(["snapshots", "--json"]));
    if (!snapshots) throw new OperationError("cannot list the backups: restic has printed no list");
    return snapshots.sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
  }

  /** Returns the type, such as "dir" or "file", of the given directories and their entries by path. */
  async listEntries(id: string, directories: readonly string[]): Promise<Map<string, string>> {
    const nodes = jsonLines(await this.read(["ls", "--json", id, ...directories]));
    return new Map(nodes.filter((it) => it.path).map((it) => [String(it.path), String(it.type)]));
  }

  /** Checks that the repository has every file that a snapshot needs, without reading the data. */
  async checkStructure(options?: ResticOptions) {
    const result = await this.restic.run(["check", "--with-cache", "--no-lock"], options);
    this.#isIntact = Promise.resolve(result.exitCode === 0);
    return result;
  }

  /** Recreates the given paths, or else all, below the directory `target`. */
  async download(snapshot: Snapshot, target: string, paths: readonly string[] = []): Promise<void> {
    const patterns = paths.map((path) => `--include=${literalPattern(path)}`);
    const hasSparse = await this.restic.isAtLeast("0.15");
    const flags = [`--target=${target}`, ...patterns, ...(hasSparse ? ["--sparse"] : [])];
    const words = ["restore", snapshot.short_id, ...flags, "--no-lock"];
    const result = await this.#readData(words);
    if (result.exitCode === 0) return hasSparse ? undefined : digHoles(target);
    // A quota leaves free space, and restic passes the system's text for it on.
    if ((await freeBytesIn(target)) < minFreeBytes || /disk quota exceeded/.test(result.errors)) {
      const problem = `Cannot download the backup: this server's disk is full: ${causeOf(result)}`;
      throw new OperationError(problem, "free space, and repeat the command");
    }
    throw this.#readFailure(result);
  }

  async readFile(snapshot: Snapshot, path: string): Promise<string> {
    const result = await this.#readData(["dump", snapshot.short_id, path, "--no-lock"]);
    if (result.exitCode !== 0) throw this.#readFailure(result);
    return result.output;
  }

  async #readData(words: readonly string[]) {
    this.#isIntact ??= this.checkStructure(impatient).then(({ exitCode }) => exitCode === 0);
    return this.restic.run(words, (await this.#isIntact) ? {} : impatient);
  }

  #readFailure(result: ProgramResult): OperationError {
    const hint = "check the location. If the backup is damaged, choose an earlier one with --to";
    return new OperationError(this.restic.failure("read from", result).message, hint);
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
 * clusters that were writing at the same time. The user must also choose between a damaged snapshot,
 * whose damage may concern only another app, and an older one.
 */
export function chooseSnapshot(
  snapshots: readonly Snapshot[],
  what: string,
  to?: string,
  cluster?: string,
): Snapshot {
  const found = findSnapshot(snapshots, what, to, cluster);
  if (!isDamaged(found) || found.short_id === to) return found;
  const intact = snapshots
    .slice(0, snapshots.indexOf(found))
    .findLast((it) => !isDamaged(it) && clusterOf(it) === clusterOf(found));
  const older = intact ? `--to ${intact.short_id} restores the one from ${timeOf(intact)}. ` : "";
  throw new OperationError(
    `The backup of ${what} from ${timeOf(found)} is damaged`,
    `${older}--to ${found.short_id} tries the damaged one, and changes nothing if a part that it needs is lost`,
  );
}

function findSnapshot(
  snapshots: readonly Snapshot[],
  what: string,
  to: string | undefined,
  cluster: string | undefined,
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

export function isDamaged({ tags }: Snapshot): boolean {
  return tags?.includes("damaged") === true;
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

/** Lists the apps whose home directory the snapshot has. */
export function homesIn({ tags = [] }: Snapshot): string[] {
  return tags.flatMap((tag) => (tag.startsWith("home=") ? tag.slice("home=".length) : []));
}

/** Escapes a path for --include or --exclude. */
export function literalPattern(path: string): string {
  return path.replace(/[\\*?[]/g, "\\$&");
}
