// A store in a folder: a file for each record, replaced as a whole, so that several processes of one machine may share
// it and a crash leaves the old record or the new one. For some thousands of records; what expired is deleted when it is
// come upon.

import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Bytes } from "../../client/bytes.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { mistake } from "../mistakes.ts";
import { PartRules } from "../part-rules.ts";
import { type Expiry, FileExpiry } from "./file-expiry.ts";
import {
  checkKey,
  checkRecord,
  choose,
  compareKeys,
  type ListOptions,
  listLimit,
  listRules,
  type Store,
  type StoreOptions,
  StoreRecord,
  storeKinds,
  type WriteOptions,
  withNullNames,
} from "./store.ts";

export interface FileStoreOptions extends StoreOptions {
  /** Made when it is not there. */
  readonly folder: string;
}

export interface FileStoreDependencies {
  readonly disk?: Disk;
  readonly clock?: Clock;
}

/** What a file says. */
interface FileRecord extends Expiry {
  readonly value: string;
}

const ending = ".record";
/** Of a record that was taken for expired, and of the file that says who looks at it. As long as `ending`. */
const asideEnding = ".parked";
const lockEnding = ".locked";
/** File systems take names of 255 bytes. */
const maxNameBytes = 255 - ending.length;

const rules = new PartRules<FileStoreOptions>("a FileStore", { folder: Kind.text, ...storeKinds });

export class FileStore implements Store {
  readonly name = "file";
  readonly #options: FileStoreOptions;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #expiry: FileExpiry;
  readonly #folder: string;

  constructor(given: FileStoreOptions, dependencies: FileStoreDependencies = {}) {
    const options = rules.read(withNullNames(given));
    const { folder, service = "default", table = "default" } = options;
    if (folder === undefined) throw mistake("Cannot make a FileStore: give { folder }");
    this.#options = options;
    this.#disk = dependencies.disk ?? systemDisk;
    this.#clock = dependencies.clock ?? systemClock;
    this.#expiry = new FileExpiry(this.#clock);
    this.#folder = join(folder, nameOf(service), nameOf(table));
  }

  async read(key: string): Promise<StoreRecord | undefined> {
    // In this order: files move that way only.
    const record =
      (await this.#readFile(this.#pathOf(key))) ??
      (await this.#readFile(this.#pathOf(key, asideEnding)));
    if (record === undefined) return undefined;
    if (!(await this.#expiry.isOver(record))) {
      return new StoreRecord(key, new Uint8Array(Buffer.from(record.value, "base64")));
    }
    await this.#removeExpired(key);
    return undefined;
  }

  async write(key: string, value: Bytes, options: WriteOptions = {}): Promise<void> {
    const { bytes, ttlMs } = checkRecord(key, value, options);
    const path = this.#pathOf(key);
    const text = Buffer.from(bytes).toString("base64");
    const record: FileRecord = { value: text, ...(await this.#expiry.after(ttlMs)) };
    await this.#disk.makeFolder(this.#folder);
    // Under a name of its own first: somebody else may write the same key.
    const draft = this.#draftPath();
    try {
      await writeTextFile(this.#disk, draft, JSON.stringify(record), { durable: true });
      await this.#disk.rename(draft, path);
    } catch (error) {
      // The first failure is the one to tell.
      await this.#disk.remove(draft).catch(() => undefined);
      throw error;
    }
    await this.#disk.syncFolder(this.#folder);
  }

  async delete(key: string): Promise<void> {
    // What lies aside is older, and must not show meanwhile; and the record may be moved there at any moment.
    for (const one of [asideEnding, ending, asideEnding])
      await this.#disk.remove(this.#pathOf(key, one));
  }

  async list(options: ListOptions = {}): Promise<readonly string[]> {
    return (await this.records(options)).map(({ key }) => key);
  }

  async records(given: ListOptions = {}): Promise<readonly StoreRecord[]> {
    const options = listRules.read(given);
    const files = await this.#disk.list(this.#folder);
    const keys = [...new Set(files.flatMap((file) => this.#keyOf(file) ?? []))];
    const { limit = listLimit } = options;
    const found: StoreRecord[] = [];
    const unlimited = { ...options, limit: Number.POSITIVE_INFINITY };
    for (const key of choose(keys.sort(compareKeys), unlimited)) {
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

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #readFile(path: string): Promise<FileRecord | undefined> {
    const text = await readTextFile(this.#disk, path);
    return text === undefined ? undefined : parse(text, path);
  }

  /**
   * Somebody may have written the key since it was read: the file is set aside, where readers still find it, and is deleted
   * there only if it has expired. A fresh one stays there, since putting it back could replace a later one.
   */
  async #removeExpired(key: string): Promise<void> {
    const [aside, lock] = [this.#pathOf(key, asideEnding), this.#pathOf(key, lockEnding)];
    const held = await this.#disk.open(lock, "create-exclusive").catch(ignoring("EEXIST"));
    // Another reader is at it, or died at it: then an expired file stays until the key is written or deleted.
    if (held === undefined) return;
    try {
      await held.close();
      await this.#disk.rename(this.#pathOf(key), aside).catch(ignoring("ENOENT"));
      const record = await this.#readFile(aside);
      if (record && (await this.#expiry.isOver(record))) await this.#disk.remove(aside);
    } finally {
      await this.#disk.remove(lock);
    }
  }

  #draftPath(): string {
    return join(this.#folder, `${randomBytes(8).toString("hex")}.draft`);
  }

  /** Undefined for a file that no write has made: somebody put it there. */
  #keyOf(file: string): string | undefined {
    const its = [ending, asideEnding].find((one) => file.endsWith(one));
    if (its === undefined) return undefined;
    try {
      const key = decodeURIComponent(file.slice(0, -ending.length));
      return this.#pathOf(key, its) === join(this.#folder, file) ? key : undefined;
    } catch {
      return undefined;
    }
  }

  #pathOf(key: string, its = ending): string {
    checkKey(key);
    return join(this.#folder, `${nameOf(key)}${its}`);
  }
}

/** A name that is no path, whatever is in it. */
function nameOf(text: string): string {
  const name = encodeURIComponent(text).replaceAll("*", "%2A").replace(/^\./, "%2E");
  if (name.length <= maxNameBytes) return name;
  const size = `${name.length} characters as a file name, ${maxNameBytes} are allowed`;
  throw mistake(`The key ${text.slice(0, 50)}... has ${size}`);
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
