// A disk in memory that misbehaves on request, for tests: it loses or tears what was not synced when it crashes
// (a seed decides), runs full, and fails. Same contract as the system's disk: test/contracts/disk.test.ts.
// Folder entries are ordered as a journal orders them: a crash keeps some first part of the unsynced changes.

import { dirname } from "node:path";
import { Random } from "../../base/random.ts";
import type { Disk, DiskFile, OpenMode } from "../disk/disk.ts";

const sectorBytes = 512;

type Operation = "open" | "write" | "datasync" | "truncate" | "rename" | "remove" | "syncFolder";

/** Asked before every change; an error it returns fails that operation. */
export type FaultRule = (operation: Operation, path: string) => Error | undefined;

/** A file's bytes as programs see them, and as a crash would leave them. */
interface Content {
  visible: Buffer;
  durable: Buffer;
  /** Written since the last sync, as ranges of `visible`. */
  dirty: { start: number; end: number }[];
}

type NameChange = { readonly names: ReadonlyMap<string, Content> };

export class MemoryDisk implements Disk {
  /** Bytes that all files together may take. */
  capacityBytes = Number.POSITIVE_INFINITY;
  fault: FaultRule = () => undefined;
  /** After this many more writes the disk loses power in the middle of one. */
  writesUntilCrash = Number.POSITIVE_INFINITY;
  /** As POSIX allows: syncing a folder says nothing of others, and a crash keeps any of the unsynced changes of names. */
  reordersNames = false;
  readonly #random: Random;
  #names = new Map<string, Content>();
  #durableNames = new Map<string, Content>();
  #unsyncedNames: NameChange[] = [];
  #folders = new Set<string>(["/", "."]);
  /** Counts power losses: files opened before one are dead. */
  #epoch = 0;
  #dead = false;

  constructor(seed: number) {
    this.#random = new Random(seed);
  }

  get crashed(): boolean {
    return this.#dead;
  }

  async open(path: string, mode: OpenMode): Promise<DiskFile> {
    this.#check("open", path);
    let content = this.#names.get(path);
    if (mode.startsWith("create")) {
      if (content !== undefined) throw systemError("EEXIST", path);
      if (!this.#folders.has(dirname(path))) throw systemError("ENOENT", path);
      content = { visible: Buffer.alloc(0), durable: Buffer.alloc(0), dirty: [] };
      this.#names.set(path, content);
      this.#recordNameChange();
    }
    if (content === undefined) throw systemError("ENOENT", path);
    return new MemoryFile(this, path, content, mode, this.#epoch);
  }

  async list(folder: string): Promise<string[]> {
    this.#check(undefined, folder);
    const prefix = `${folder}/`;
    const found = new Set<string>();
    for (const path of [...this.#names.keys(), ...this.#folders]) {
      if (path.startsWith(prefix)) found.add(path.slice(prefix.length).split("/")[0] as string);
    }
    return [...found].sort();
  }

  async exists(path: string): Promise<boolean> {
    this.#check(undefined, path);
    return this.#names.has(path) || this.#folders.has(path);
  }

  async makeFolder(folder: string): Promise<void> {
    this.#check(undefined, folder);
    for (let at = folder; !this.#folders.has(at); at = dirname(at)) this.#folders.add(at);
  }

  async rename(from: string, to: string): Promise<void> {
    this.#check("rename", from);
    if (!this.#names.has(from) && !this.#folders.has(from)) throw systemError("ENOENT", from);
    const renamed = new Map<string, Content>();
    const moved = (path: string) =>
      path === from || path.startsWith(`${from}/`) ? to + path.slice(from.length) : path;
    for (const [path, content] of this.#names) if (path !== to) renamed.set(moved(path), content);
    this.#names = renamed;
    this.#folders = new Set([...this.#folders].map(moved));
    this.#recordNameChange();
  }

  async remove(path: string): Promise<void> {
    this.#check("remove", path);
    for (const name of [...this.#names.keys()]) {
      if (name === path || name.startsWith(`${path}/`)) this.#names.delete(name);
    }
    for (const folder of [...this.#folders]) {
      if (folder === path || folder.startsWith(`${path}/`)) this.#folders.delete(folder);
    }
    this.#recordNameChange();
  }

  /** Makes all names durable, as a journal's commit does. */
  async syncFolder(folder: string): Promise<void> {
    this.#check("syncFolder", folder);
    if (!this.#folders.has(folder)) throw systemError("ENOENT", folder);
    if (this.reordersNames) this.#persistNames((path) => dirname(path) === folder);
    else this.#durableNames = new Map(this.#names);
    this.#unsyncedNames = [];
  }

  /** Power loss: what was not durable may be lost, kept or torn. Usable again at once, by new opens. */
  crash(): void {
    const kept = this.#random.below(this.#unsyncedNames.length + 1);
    if (this.reordersNames) this.#persistNames(() => this.#random.chance(0.5));
    else if (kept > 0) {
      this.#durableNames = new Map((this.#unsyncedNames[kept - 1] as NameChange).names);
    }
    this.#names = new Map(this.#durableNames);
    this.#unsyncedNames = [];
    for (const content of this.#names.values()) this.#applyCrash(content);
    for (const path of this.#names.keys()) {
      for (let at = dirname(path); !this.#folders.has(at); at = dirname(at)) this.#folders.add(at);
    }
    this.#epoch++;
    this.#dead = false;
    this.writesUntilCrash = Number.POSITIVE_INFINITY;
  }

  /** The bytes of a file as they are now, for a test to look at or to damage. */
  bytesOf(path: string): Buffer {
    const content = this.#names.get(path);
    if (content === undefined) throw systemError("ENOENT", path);
    return content.visible;
  }

  /** Replaces the bytes of a file, durably. */
  replace(path: string, bytes: Buffer): void {
    this.#names.set(path, { visible: bytes, durable: Buffer.from(bytes), dirty: [] });
    this.#durableNames.set(path, this.#names.get(path) as Content);
  }

  /** Called by files before they act. */
  admit(operation: Operation | undefined, path: string, epoch: number): void {
    if (epoch !== this.#epoch) throw systemError("EIO", path);
    this.#check(operation, path);
    if (operation === "write" && --this.writesUntilCrash < 0) this.#dead = true;
  }

  /** How many of `wanted` more bytes there is room for. */
  availableBytes(wanted: number): number {
    let used = 0;
    for (const content of this.#names.values()) used += content.visible.length;
    return Math.max(0, Math.min(wanted, this.capacityBytes - used));
  }

  #check(operation: Operation | undefined, path: string): void {
    if (this.#dead) throw systemError("EIO", path);
    const error = operation === undefined ? undefined : this.fault(operation, path);
    if (error !== undefined) throw error;
  }

  #persistNames(isKept: (path: string) => boolean): void {
    for (const path of new Set([...this.#names.keys(), ...this.#durableNames.keys()])) {
      if (!isKept(path)) continue;
      const content = this.#names.get(path);
      if (content === undefined) this.#durableNames.delete(path);
      else this.#durableNames.set(path, content);
    }
  }

  #recordNameChange(): void {
    this.#unsyncedNames.push({ names: new Map(this.#names) });
  }

  /** Decides, sector by sector, what of the unsynced bytes reached the disk. */
  #applyCrash(content: Content): void {
    let size = content.durable.length;
    if (content.visible.length > size && this.#random.chance(0.5)) size = content.visible.length;
    const after = Buffer.alloc(size);
    content.durable.copy(after);
    const share = this.#random.pick([0, 0.1, 0.5, 0.9, 1]);
    for (const { start, end } of content.dirty) {
      const first = start - (start % sectorBytes);
      for (let at = first; at < end; at += sectorBytes) {
        if (!this.#random.chance(share)) continue;
        const from = Math.max(start, at);
        const to = Math.min(end, at + sectorBytes, size);
        if (from < to) content.visible.copy(after, from, from, to);
      }
    }
    content.visible = after;
    content.durable = Buffer.from(after);
    content.dirty = [];
  }
}

class MemoryFile implements DiskFile {
  readonly #disk: MemoryDisk;
  readonly #path: string;
  readonly #content: Content;
  readonly #mode: OpenMode;
  readonly #epoch: number;
  #closed = false;

  constructor(disk: MemoryDisk, path: string, content: Content, mode: OpenMode, epoch: number) {
    this.#disk = disk;
    this.#path = path;
    this.#content = content;
    this.#mode = mode;
    this.#epoch = epoch;
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    this.#admit(undefined);
    return this.readNow(buffer, buffer.length, position);
  }

  /** Also in the turn in which the power goes: no real process lives to see such a read fail, and checkers still look. */
  readNow(buffer: Uint8Array, length: number, position: number): number {
    if (this.#closed || !this.#disk.crashed) this.#admit(undefined);
    const found = this.#content.visible.subarray(position, position + length);
    buffer.set(found);
    return found.length;
  }

  async write(source: Uint8Array, start: number, end: number, position: number): Promise<void> {
    this.#admit("write");
    if (this.#mode === "read") throw systemError("EBADF", this.#path);
    const content = this.#content;
    const grows = Math.max(0, position + end - start - content.visible.length);
    const length = end - start - (grows - this.#disk.availableBytes(grows));
    if (length > 0) {
      if (position + length > content.visible.length) this.#resize(position + length);
      content.visible.set(source.subarray(start, start + length), position);
      content.dirty.push({ start: position, end: position + length });
    }
    await undefined;
    if (this.#disk.crashed) throw systemError("EIO", this.#path);
    if (length < end - start) throw systemError("ENOSPC", this.#path);
    if (this.#mode.endsWith("durable")) this.#sync();
  }

  async datasync(): Promise<void> {
    this.#admit("datasync");
    this.#sync();
  }

  async truncate(sizeBytes: number): Promise<void> {
    this.#admit("truncate");
    this.#resize(sizeBytes);
    this.#content.dirty.push({
      start: Math.min(sizeBytes, this.#content.durable.length),
      end: sizeBytes,
    });
  }

  async size(): Promise<number> {
    this.#admit(undefined);
    return this.#content.visible.length;
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #admit(operation: Operation | undefined): void {
    if (this.#closed) throw systemError("EBADF", this.#path);
    this.#disk.admit(operation, this.#path, this.#epoch);
  }

  #resize(sizeBytes: number): void {
    const resized = Buffer.alloc(sizeBytes);
    this.#content.visible.copy(resized);
    this.#content.visible = resized;
  }

  #sync(): void {
    const content = this.#content;
    if (content.durable.length !== content.visible.length) {
      content.durable = Buffer.from(content.visible);
    } else {
      for (const { start, end } of content.dirty)
        content.visible.copy(content.durable, start, start, end);
    }
    content.dirty = [];
  }
}

/** An error as the operating system's calls give it. */
export function systemError(code: string, path: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}
