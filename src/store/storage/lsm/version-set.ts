// The version that counts, the older ones that snapshots hold, and their files. All that changes a database on disk
// goes through here, in this order: new files and their names are durable; the manifest is replaced and that is
// durable; reads see it; files that no version has are removed. Until the first change nothing is written at all.
// Invariant: whichever manifest a crash leaves, all its files are there.

import { dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { withFile } from "../../../io/disk/with-file.ts";
import { type Manifest, ManifestEncoder } from "./format/manifest.ts";
import { allRuns, filesOf, type Version } from "./format/version.ts";
import { OpenFiles } from "./read/open-files.ts";
import type { Tuning } from "./tuning.ts";

export interface VersionSetOptions extends Manifest {
  /** Of the manifest. */
  readonly path: string;
  readonly tuning: Tuning;
}

/** Makes the next version of whichever counts when its turn has come. */
export type Edit = (version: Version) => Version;

/** Where the databases of a folder have their files, each in a folder that is called by its id. */
export function tablesFolderOf(manifestPath: string, id: number | "" = ""): string {
  return join(dirname(manifestPath), "tables", String(id));
}

export class VersionSet {
  readonly id: number;
  readonly folder: string;
  readonly files: OpenFiles;
  path: string;
  current: Version;
  /** A manifest of this set may be on the disk. */
  isWritten = false;
  readonly #disk: Disk;
  readonly #encoder = new ManifestEncoder();
  readonly #held: Version[] = [];
  /** Of changes under way. */
  readonly #numbers = new Set<number>();
  /** Of changes that failed when their manifest may have been in place: their files stay until another one is. */
  readonly #doubtful = new Set<number>();
  #nextNumber = 1;
  #prepared: Promise<void> | undefined;
  readonly #turns = new SerialQueue();
  readonly #removals = new SerialQueue();
  #refusal: StatusError | undefined;

  constructor({ path, id, version, tuning }: VersionSetOptions, disk: Disk) {
    this.path = path;
    this.id = id;
    this.current = version;
    this.folder = tablesFolderOf(path, id);
    this.files = new OpenFiles({ ...tuning, folder: this.folder }, disk);
    this.#disk = disk;
  }

  /**
   * `write` makes files whose names begin with its number. Resolves when its edit is durable and seen; when it
   * rejects, reads see nothing of it. `show` gets the step that lets them.
   */
  async change(
    write: (number: number) => Promise<Edit>,
    show: (makeVisible: () => void) => void | Promise<void> = (makeVisible) => makeVisible(),
  ): Promise<void> {
    if (this.#refusal) throw this.#refusal;
    await this.#prepare();
    const number = this.#nextNumber++;
    this.#numbers.add(number);
    try {
      const edit = await write(number);
      await this.#inTurn(async () => {
        const version = edit(this.current);
        await this.#install(version, number);
        await show(() => {
          this.current = version;
        });
      });
      this.#numbers.delete(number);
    } catch (error) {
      this.#numbers.delete(number);
      await this.removeUnused();
      throw error;
    }
  }

  /** Keeps the files of the current version until the function that it returns is called, once. */
  hold(): () => void {
    const version = this.current;
    this.#held.push(version);
    return () => {
      this.#held.splice(this.#held.indexOf(version), 1);
      if (version !== this.current) void this.removeUnused();
    };
  }

  /** Never rejects: what stays is found the next time. */
  removeUnused(): Promise<void> {
    return this.#removals.run(() => this.#removeUnused()).catch(() => {});
  }

  /** Gives the manifest another name in its folder, between two changes. */
  rename(path: string): Promise<void> {
    return this.#inTurn(async () => {
      await this.#disk.rename(this.path, path);
      this.path = path;
    });
  }

  /** Nothing on the disk changes any more once it resolves; reads go on. */
  async freeze(
    reason = new StatusError(Status.UNAVAILABLE, "the database is closed"),
  ): Promise<void> {
    this.#refusal ??= reason;
    await this.#turns.whenIdle();
    await this.#removals.whenIdle();
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    return this.#turns.run(() => (this.#refusal ? Promise.reject(this.#refusal) : work()));
  }

  #prepare(): Promise<void> {
    this.#prepared ??= this.#makeFolder().catch((error: unknown) => {
      this.#prepared = undefined;
      throw error;
    });
    return this.#prepared;
  }

  async #makeFolder(): Promise<void> {
    const disk = this.#disk;
    await disk.makeFolder(this.folder);
    await disk.syncFolder(dirname(this.folder));
    await disk.syncFolder(dirname(this.path));
    this.#passNumbersOf(await disk.list(this.folder));
    await this.removeUnused();
  }

  #passNumbersOf(names: Iterable<string>): void {
    for (const name of names)
      this.#nextNumber = Math.max(this.#nextNumber, (numberOf(name) || 0) + 1);
  }

  async #install(version: Version, number: number): Promise<void> {
    const disk = this.#disk;
    const files = filesOf(allRuns(version));
    await this.files.open(files);
    const draft = join(this.folder, `${number}-manifest`);
    const bytes = this.#encoder.encode({ id: this.id, version });
    // Side by side, a journal commits both at once.
    const steps = await Promise.allSettled([
      writeDurably(disk, draft, bytes),
      disk.syncFolder(this.folder),
    ]);
    for (const step of steps) if (step.status === "rejected") throw step.reason;
    // Files of an archive bring their own numbers.
    if (!this.isWritten) this.#passNumbersOf(files.keys());
    this.isWritten = true;
    this.#doubtful.add(number);
    await disk.rename(draft, this.path);
    await disk.syncFolder(dirname(this.path));
    this.#doubtful.clear();
  }

  async #removeUnused(): Promise<void> {
    if (this.#refusal) return;
    const names = await this.#disk.list(this.folder);
    const used = filesOf([this.current, ...this.#held].flatMap(allRuns));
    const isPending = (number: number) => this.#numbers.has(number) || this.#doubtful.has(number);
    for (const name of names.filter((one) => !used.has(one) && !isPending(numberOf(one)))) {
      await this.files.close([name]);
      const path = join(this.folder, name);
      await (this.#disk.removeGently?.(path) ?? this.#disk.remove(path));
    }
  }
}

function numberOf(fileName: string): number {
  return Number.parseInt(fileName, 10);
}

function writeDurably(disk: Disk, path: string, bytes: Buffer): Promise<void> {
  return withFile(disk, path, "create-exclusive-durable", (file) =>
    file.write(bytes, 0, bytes.length, 0),
  );
}
