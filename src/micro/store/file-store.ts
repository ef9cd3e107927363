// A Store that keeps one file per record in a directory. Files are replaced atomically, so
// processes on one machine can share the store, and a crash leaves either the old or the new
// record. It suits a few thousand records. Expired records are deleted when they are read.

import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { Kind } from "../../base/options/option-rules.ts";
import { withoutIndex } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Bytes } from "../../client/bytes.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { makeDurableFolder } from "../../io/disk/durable-folder.ts";
import {
  ignoresCase,
  renameEntries,
  withCaseTag,
  withoutCaseTag,
} from "../../io/disk/letter-case.ts";
import { readTextFile } from "../../io/disk/text-file.ts";
import { withFile } from "../../io/disk/with-file.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { ComponentRules } from "../component-rules.ts";
import { usageError } from "../usage-error.ts";
import { type Expiry, FileExpiry } from "./file-expiry.ts";
import {
  checkKey,
  checkRecord,
  compareKeys,
  defaultListLimit,
  type ListOptions,
  listRules,
  type Store,
  type StoreOptions,
  StoreRecord,
  selectKeys,
  storeKinds,
  type WriteOptions,
  withNullNames,
} from "./store.ts";

/** Selects where a `FileStore` keeps its records. */
export interface FileStoreOptions extends StoreOptions {
  /** The store's directory. It is created if it does not exist. */
  readonly folder: string;
}

/** Replacements for the file system and the clock, intended for tests. */
export interface FileStoreDependencies {
  /** A replacement for the file system, intended for tests. */
  readonly disk?: Disk;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
}

/** The JSON content of a record's file. */
interface FileRecord extends Expiry {
  readonly value: string;
}

const recordSuffix = ".record";
/**
 * The suffixes of a record that was moved aside for an expiry check, and of the lock file for that
 * check. Both must have the same length as `recordSuffix`.
 */
const parkedSuffix = ".parked";
const lockSuffix = ".locked";
/** File systems limit names to 255 bytes. */
const maxNameBytes = 255 - recordSuffix.length;

const rules = new ComponentRules<FileStoreOptions>("a FileStore", {
  folder: Kind.text,
  ...storeKinds,
});

/** A store that keeps one file per record, and suits a few thousand records. */
export class FileStore implements Store {
  readonly name = "file";
  readonly #options: FileStoreOptions;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #expiry: FileExpiry;
  /** The store's directory, and the names of the service and the table as file names. */
  readonly #place: readonly [string, string, string];
  #isCaseBlind = false;
  #isFolderDurable = false;
  #prepared: Promise<void> | undefined;

  constructor(rawOptions: FileStoreOptions, dependencies: FileStoreDependencies = {}) {
    const options = rules.read(withNullNames(rawOptions));
    const { folder, service = "default", table = "default" } = options;
    if (folder === undefined)
      throw usageError("Cannot create a FileStore without a directory: pass { folder }");
    this.#options = options;
    this.#disk = dependencies.disk ?? systemDisk;
    this.#clock = dependencies.clock ?? systemClock;
    this.#expiry = new FileExpiry(this.#clock);
    this.#place = [folder, toFileName(service), toFileName(table)];
  }

  async read(key: string): Promise<StoreRecord | undefined> {
    await this.#prepare();
    // Read in this order, because a file only ever moves from the first path to the second.
    const record =
      (await this.#readFile(this.#pathOf(key))) ??
      (await this.#readFile(this.#pathOf(key, parkedSuffix)));
    if (record === undefined) return undefined;
    if (!(await this.#expiry.hasExpired(record))) {
      return new StoreRecord(key, new Uint8Array(Buffer.from(record.value, "base64")));
    }
    await this.#removeExpired(key);
    return undefined;
  }

  async write(key: string, value: Bytes, options: WriteOptions = {}): Promise<void> {
    // biome-ignore lint/complexity/noArguments: the argument is not part of the signature
    const { bytes, ttlMs } = checkRecord(key, value, withoutIndex(options, arguments[3]));
    this.#pathOf(key); // Rejects an overlong key before the directory is created.
    if (!(await this.#prepare())) {
      await this.#disk.makeFolder(this.#place[0]);
      await this.#prepare();
    }
    const path = this.#pathOf(key);
    const text = Buffer.from(bytes).toString("base64");
    const record: FileRecord = { value: text, ...(await this.#expiry.after(ttlMs)) };
    // The directory is checked every time, because a user may remove it to empty the table.
    if (!this.#isFolderDurable || !(await this.#disk.exists(this.#folder))) {
      this.#isFolderDurable = false;
      await makeDurableFolder(this.#disk, this.#folder);
      this.#isFolderDurable = true;
    }
    // Write to a unique temporary file first, because another process may be writing the same key.
    const temporary = this.#temporaryPath();
    try {
      const json = Buffer.from(JSON.stringify(record));
      await withFile(this.#disk, temporary, "create-exclusive-durable", (file) =>
        file.write(json, 0, json.length, 0),
      );
      await this.#disk.rename(temporary, path);
    } catch (error) {
      // Report the original error, not a failure to clean up.
      await this.#disk.remove(temporary).catch(() => undefined);
      throw error;
    }
    await this.#disk.syncFolder(this.#folder);
  }

  async delete(key: string): Promise<void> {
    await this.#prepare();
    // Remove the parked file first, because it is older and must not become visible. Remove it
    // again at the end, because a reader may have just parked the record.
    for (const one of [parkedSuffix, recordSuffix, parkedSuffix])
      await this.#disk.remove(this.#pathOf(key, one));
    await this.#disk.syncFolder(this.#folder).catch(ignoring("ENOENT"));
  }

  async list(options: ListOptions = {}): Promise<readonly string[]> {
    return (await this.records(options)).map(({ key }) => key);
  }

  async records(rawOptions: ListOptions = {}): Promise<readonly StoreRecord[]> {
    const options = listRules.read(rawOptions);
    await this.#prepare();
    const files = await this.#disk.list(this.#folder);
    const keys = [...new Set(files.flatMap((file) => this.#keyOf(file) ?? []))];
    const { limit = defaultListLimit } = options;
    const found: StoreRecord[] = [];
    const unlimited = { ...options, limit: Number.POSITIVE_INFINITY };
    for (const key of selectKeys(keys.sort(compareKeys), unlimited)) {
      if (found.length >= limit) break;
      const record = await this.read(key);
      if (record) found.push(record);
    }
    return found;
  }

  table(name: string): FileStore {
    const dependencies = { disk: this.#disk, clock: this.#clock };
    return new FileStore({ ...this.#options, table: name }, dependencies);
  }

  async close(): Promise<void> {}

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #folder(): string {
    const [folder, service, table] = this.#place;
    return join(folder, this.#tagged(service), this.#tagged(table));
  }

  /** Returns false if the store's directory does not exist yet. */
  async #prepare(): Promise<boolean> {
    if (this.#prepared === undefined && !(await this.#disk.exists(this.#place[0]))) return false;
    this.#prepared ??= this.#adoptNames().catch((error) => {
      this.#prepared = undefined;
      throw error;
    });
    await this.#prepared;
    return true;
  }

  /**
   * Renames the files that an earlier release wrote, or that were copied from a file system that
   * treats letter case differently.
   */
  async #adoptNames(): Promise<void> {
    const [folder, service, table] = this.#place;
    this.#isCaseBlind = await ignoresCase(this.#disk, folder);
    const only = (own: string) => (name: string) =>
      withoutCaseTag(name).toLowerCase() === own.toLowerCase()
        ? this.#tagged(withoutCaseTag(name))
        : name;
    await renameEntries(this.#disk, folder, only(service));
    await renameEntries(this.#disk, join(folder, this.#tagged(service)), only(table));
    await renameEntries(this.#disk, this.#folder, (name) => {
      const [, stem, suffix] = /^(.*)(\.record|\.parked)$/.exec(name) ?? [];
      return stem === undefined ? name : this.#tagged(withoutCaseTag(stem)) + suffix;
    });
  }

  /** A name that is close to the limit gets a shorter tag, so that every key stays valid. */
  #tagged(name: string): string {
    return this.#isCaseBlind ? withCaseTag(name).slice(0, maxNameBytes) : name;
  }

  async #readFile(path: string): Promise<FileRecord | undefined> {
    const text = await readTextFile(this.#disk, path);
    return text === undefined ? undefined : parse(text, path);
  }

  /**
   * Deletes an expired record without losing a concurrent write. The file is first renamed to its
   * parked path, where readers still find it, and is deleted only if it really has expired. A live
   * record stays parked, because moving it back could overwrite a newer one.
   */
  async #removeExpired(key: string): Promise<void> {
    const [parked, lock] = [this.#pathOf(key, parkedSuffix), this.#pathOf(key, lockSuffix)];
    const held = await this.#disk.open(lock, "create-exclusive").catch(ignoring("EEXIST"));
    // Another reader holds the lock. If that reader crashed, the expired file stays until the key
    // is written or deleted.
    if (held === undefined) return;
    try {
      await held.close();
      await this.#disk.rename(this.#pathOf(key), parked).catch(ignoring("ENOENT"));
      const record = await this.#readFile(parked);
      if (record && (await this.#expiry.hasExpired(record))) await this.#disk.remove(parked);
    } finally {
      await this.#disk.remove(lock);
    }
  }

  #temporaryPath(): string {
    return join(this.#folder, `${randomBytes(8).toString("hex")}.draft`);
  }

  /** Returns the key that a file stores, or undefined if this store did not write the file. */
  #keyOf(file: string): string | undefined {
    const suffix = [recordSuffix, parkedSuffix].find((one) => file.endsWith(one));
    if (suffix === undefined) return undefined;
    try {
      const key = decodeURIComponent(withoutCaseTag(file.slice(0, -recordSuffix.length)));
      return this.#pathOf(key, suffix) === join(this.#folder, file) ? key : undefined;
    } catch {
      return undefined;
    }
  }

  #pathOf(key: string, suffix = recordSuffix): string {
    checkKey(key);
    return join(this.#folder, `${this.#tagged(toFileName(key))}${suffix}`);
  }
}

/** Escapes `text` as a file name that cannot be interpreted as a path. */
function toFileName(text: string): string {
  const name = encodeURIComponent(text).replaceAll("*", "%2A").replace(/^\./, "%2E");
  if (name.length <= maxNameBytes) return name;
  const size = `${name.length} characters as a file name, but only ${maxNameBytes} are allowed`;
  throw usageError(`The key ${text.slice(0, 50)}... has ${size}`);
}

function parse(text: string, path: string): FileRecord {
  try {
    const record = JSON.parse(text) as FileRecord;
    if (typeof record?.value !== "string") throw new TypeError("it has no value");
    return record;
  } catch (error) {
    const what = `Cannot read ${path}: it is damaged. Delete it, or restore it from a backup`;
    throw new StatusError(Status.DATA_LOSS, what, { cause: error });
  }
}

function ignoring(code: string): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (error.code !== code) throw error;
  };
}
