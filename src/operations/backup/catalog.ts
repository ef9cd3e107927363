// Remembers what the backups in one folder contain, so that a command that keeps running reads each
// file once. It lists the folder in every round, because other commands may write there too.

import { isDamage } from "./backup-errors.ts";
import { parseBackupName } from "./backup-names.ts";
import type { Backups, DamagedBackup } from "./chain.ts";
import { type Backup, readBackup, readBackups } from "./read-backups.ts";
import type { Storage, StoredFile } from "./storage.ts";

export class Catalog {
  readonly #storage: Storage;
  readonly #folder: string;
  readonly #warn: (message: string) => void;
  #files: readonly StoredFile[] = [];
  #known = new Map<string, Backup | DamagedBackup>();
  /** The keys of the files that were archived or denied, even if their metadata was read earlier. */
  readonly #unreadable = new Set<string>();

  constructor(storage: Storage, folder: string, warn: (message: string) => void) {
    this.#storage = storage;
    this.#folder = folder;
    this.#warn = warn;
  }

  /** Lists the folder, and forgets the files that were deleted or replaced. */
  async refresh(): Promise<void> {
    const listed = await this.#storage.list(this.#folder);
    // A directory that does not exist yet is listed as a file.
    this.#files = listed.filter(({ path }) => path !== this.#folder);
    const keys = new Set(this.#files.map(keyOf));
    this.#known = new Map([...this.#known].filter(([key]) => keys.has(key)));
  }

  /** Reads only the metadata of the increments that `recent` has not verified. */
  all(): Promise<Backups> {
    return this.#read(this.#files, true);
  }

  /** Reports whether the listing shows that every file is older than the given time. */
  isOlderThan(timeMs: number): boolean {
    return this.#files.every(({ modifiedMs }) => modifiedMs !== undefined && modifiedMs < timeMs);
  }

  /** Makes the next call try the files again that were archived or denied. */
  forgetUnreadable(): void {
    for (const key of this.#unreadable) this.#known.delete(key);
    this.#unreadable.clear();
  }

  /**
   * Like `all`, but omits rejected full backups, and the increments that precede the remaining one
   * with the highest revision.
   */
  async recent(): Promise<Backups> {
    const nameOf = ({ path }: StoredFile) => parseBackupName(path);
    const files = this.#files.filter(({ isRejected }) => !isRejected);
    const { fulls } = await this.#read(files.filter((file) => nameOf(file)?.kind === "full"));
    const revision = fulls.reduce((highest, full) => Math.max(highest, full.revision), 0);
    return this.#read(
      files.filter((file) => {
        const name = nameOf(file);
        return name?.kind !== "increment" || name.since >= revision;
      }),
    );
  }

  /** Reads a whole backup again. If it is damaged, it counts as damaged from now on. */
  async verify(path: string): Promise<boolean> {
    const file = this.#files.find((listed) => listed.path === path);
    if (file === undefined) return false;
    const result = await readBackup(file, { verify: true });
    if ("error" in result && !isDamage(result.error)) {
      this.#unreadable.add(keyOf(file));
      throw result.error;
    }
    return !("error" in this.#remember(file, result));
  }

  #read(files: readonly StoredFile[], skipsRows = false): Promise<Backups> {
    const options = { verify: false, skipsRows };
    return readBackups(
      files,
      async (file) =>
        this.#known.get(keyOf(file)) ?? this.#remember(file, await readBackup(file, options)),
    );
  }

  #remember(file: StoredFile, result: Backup | DamagedBackup): Backup | DamagedBackup {
    if ("error" in result && !file.mayBeForeign) this.#warn(result.error.message);
    if ("error" in result && !isDamage(result.error)) this.#unreadable.add(keyOf(file));
    else this.#unreadable.delete(keyOf(file));
    this.#known.set(keyOf(file), result);
    return result;
  }
}

function keyOf({ path, version, isRejected, isUnconfirmed }: StoredFile): string {
  return [path, version, isRejected, isUnconfirmed].join("\n");
}
