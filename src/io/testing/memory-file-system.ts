// The system calls of a Linux machine with several file systems, in memory. It has inodes, hard and
// symbolic links, owners, change times and mounts. Its caller is root, so no call checks permissions.
//
// A power cut may undo any write since a file's last sync, and the changes of directories that
// unsynced-changes.ts describes. Owners, modes and times are durable at once.

import { posix } from "node:path";
import type { Owner } from "../disk/untrusted-tree.ts";
import { UnsyncedChanges } from "./unsynced-changes.ts";

export interface Inode {
  readonly ino: number;
  readonly kind: "file" | "directory" | "link";
  readonly volume: Volume;
  readonly entries: Map<string, Inode>;
  /** The contents of a file as latin1 text, or the target of a link. */
  text: string;
  syncedText: string;
  uid: number;
  gid: number;
  mode: number;
  ctimeMs: number;
  mtimeMs: number;
}

export interface Volume {
  readonly dev: number;
  /** A volume that is out of "blocks" cannot store data. Out of "names", it also refuses renames. */
  lacks?: "blocks" | "names" | undefined;
}

/** The result of resolving a path. `inode` is undefined if only the last name is missing. */
interface Place {
  readonly directory: Inode;
  readonly name: string;
  readonly inode: Inode | undefined;
  /** The real path. */
  readonly path: string;
}

const descriptorPath = /^\/proc\/self\/fd\/(\d+)/;
const maxLinks = 40;
const rootOwner = { uid: 0, gid: 0 };

export class MemoryFileSystem {
  readonly root: Inode;
  /** Grows with every change, including a power cut. */
  version = 0;
  readonly #now: () => number;
  readonly #unsynced = new UnsyncedChanges<Inode>();
  readonly #dirtyFiles = new Set<Inode>();
  /** The root of each mounted volume, by the directory that it covers. */
  readonly #mounts = new Map<Inode, Inode>();
  readonly #descriptors = new Map<number, Inode>();
  /** Caches the resolved paths of one version, because a simulation reads far more than it writes. */
  #places = {
    version: -1,
    byFollows: [new Map<string, Place>(), new Map<string, Place>()] as const,
  };
  /** The source of the last rename, which has room for a name even on a full volume. */
  #vacated: Inode | undefined;
  #inodes = 0;
  #lastMs = 0;

  constructor(now: () => number) {
    this.#now = now;
    this.root = this.makeVolume();
  }

  /** Returns the root directory of a new volume, which is not mounted yet. */
  makeVolume(): Inode {
    return this.#newInode("directory", { dev: this.#inodes + 1 }, 0o755, rootOwner);
  }

  mount(path: string, volumeRoot: Inode): void {
    this.#mounts.set(this.#directoryAt(path), volumeRoot);
    this.version++;
  }

  unmount(volumeRoot: Inode): void {
    this.syncVolume(volumeRoot.volume);
    for (const [point, root] of this.#mounts) if (root === volumeRoot) this.#mounts.delete(point);
    this.version++;
  }

  /** Returns a path in /proc that leads to the directory wherever it moves, until it is closed. */
  openDirectory(directory: Inode): { path: string; close(): void } {
    let number = 20;
    while (this.#descriptors.has(number)) number++;
    this.#descriptors.set(number, directory);
    return { path: `/proc/self/fd/${number}`, close: () => void this.#descriptors.delete(number) };
  }

  /** Throws ENOENT, ENOTDIR or ELOOP. With `follows`, it also resolves a link in the last name. */
  resolve(path: string, follows: boolean): Place {
    if (path.startsWith("/proc/")) return this.#lookUp(path, follows);
    if (this.#places.version !== this.version)
      this.#places = { version: this.version, byFollows: [new Map(), new Map()] };
    const known = this.#places.byFollows[follows ? 1 : 0];
    const place = known.get(path) ?? this.#lookUp(path, follows);
    known.set(path, place);
    return place;
  }

  #lookUp(path: string, follows: boolean): Place {
    const descriptor = descriptorPath.exec(path);
    const start = descriptor ? this.#descriptors.get(Number(descriptor[1])) : this.root;
    if (!start) throw fileError("ENOENT", path);
    const names = path.slice(descriptor?.[0].length).split("/").reverse();
    let trail = [{ name: descriptor?.[0] ?? "", inode: start as Inode | undefined }];
    for (let links = 0, name = names.pop(); name !== undefined; name = names.pop()) {
      if (name === "") continue;
      const directory = trail.at(-1)?.inode;
      if (directory?.kind !== "directory") throw fileError(directory ? "ENOTDIR" : "ENOENT", path);
      if (name === ".." && trail.length > 1) trail.pop();
      if (name === "." || name === "..") continue;
      const inode = directory.entries.get(name);
      if (inode?.kind === "link" && (follows || names.length > 0)) {
        if (++links > maxLinks) throw fileError("ELOOP", path);
        if (inode.text.startsWith("/")) trail = [{ name: "", inode: this.root }];
        names.push(...inode.text.split("/").reverse());
      } else trail.push({ name, inode: inode && this.#uncover(inode) });
    }
    const { name = "", inode } = trail.at(-1) ?? {};
    const real = trail.map((it) => it.name).join("/") || "/";
    return { directory: trail.at(-2)?.inode ?? start, name, inode, path: real };
  }

  /** Returns undefined if the path leads nowhere. */
  find(path: string, follows = true): Inode | undefined {
    try {
      return this.resolve(path, follows).inode;
    } catch {
      return undefined;
    }
  }

  get(path: string, follows = true): Inode {
    const { inode } = this.resolve(path, follows);
    if (!inode) throw fileError("ENOENT", path);
    return inode;
  }

  /** Replaces a descriptor at the start of the path with the present path of its directory. */
  withoutDescriptor(path: string): string {
    return path.replace(descriptorPath, (text, number) => {
      const directory = this.#descriptors.get(Number(number));
      return this.walk("/").find(([, inode]) => inode === directory)?.[0] ?? text;
    });
  }

  list(path: string): string[] {
    return [...this.#directoryAt(path).entries.keys()].sort();
  }

  /** Lists everything below a directory, with parents first. It enters mounts but no links. */
  walk(path: string, directory = this.get(path)): [path: string, inode: Inode][] {
    return [...directory.entries.keys()].sort().flatMap((name): [string, Inode][] => {
      const inode = this.#uncover(directory.entries.get(name) as Inode);
      const inner = path === "/" ? `/${name}` : `${path}/${name}`;
      return [[inner, inode], ...(inode.kind === "directory" ? this.walk(inner, inode) : [])];
    });
  }

  /** Creates an empty file or directory, or a link to `target`. */
  create(path: string, kind: Inode["kind"], mode: number, owner = rootOwner, target = ""): Inode {
    const { directory, name, inode: present } = this.resolve(path, false);
    if (present) throw fileError("EEXIST", path);
    const { volume } = directory;
    if (volume.lacks === "names" || (volume.lacks && kind !== "file"))
      throw fileError("ENOSPC", path);
    const inode = this.#newInode(kind, volume, mode, owner);
    inode.text = target;
    this.#unsynced.apply([{ directory, name, entry: inode }]);
    this.#touch(directory);
    return inode;
  }

  /** Creates a directory and its missing parents. */
  makeDirectories(path: string, mode: number, owner = rootOwner): void {
    if (this.find(path)?.kind === "directory") return;
    const parent = posix.dirname(path);
    if (!this.find(parent, false)) this.makeDirectories(parent, mode, owner);
    // Node reports a link that leads nowhere as missing.
    if (this.find(path, false)) this.get(path);
    this.create(path, "directory", mode, owner);
  }

  write(file: Inode, text: string): void {
    if (file.volume.lacks && text.length > file.text.length) throw fileError("ENOSPC", "write");
    file.text = text;
    file.mtimeMs = this.#touch(file);
    this.#dirtyFiles.add(file);
  }

  setAttributes(inode: Inode, { uid, gid, mode }: Partial<Owner & { mode: number }>): void {
    [inode.uid, inode.gid, inode.mode] = [uid ?? inode.uid, gid ?? inode.gid, mode ?? inode.mode];
    this.#touch(inode);
  }

  link(from: string, to: string): void {
    const inode = this.get(from, false);
    const { directory, name, inode: present } = this.resolve(to, false);
    if (present) throw fileError("EEXIST", to);
    if (inode.volume !== directory.volume) throw fileError("EXDEV", from, to);
    if (inode.kind === "directory") throw fileError("EPERM", from, to);
    if (inode.volume.lacks === "names") throw fileError("ENOSPC", from, to);
    this.#unsynced.apply([{ directory, name, entry: inode }]);
    this.#touch(inode, directory);
  }

  rename(from: string, to: string): void {
    const [source, target] = [this.resolve(from, false), this.resolve(to, false)];
    const [moved, replaced] = [source.inode, target.inode];
    const fail = (code: string) => fileError(code, from, to);
    if (source.directory.volume !== target.directory.volume) throw fail("EXDEV");
    if (!moved) throw fail("ENOENT");
    if (moved === replaced) return;
    const isDirectory = moved.kind === "directory";
    if (contains(moved, target.directory)) throw fail("EINVAL");
    if (replaced && contains(replaced, source.directory)) throw fail("ENOTEMPTY");
    if (replaced && isDirectory !== (replaced.kind === "directory"))
      throw fail(isDirectory ? "ENOTDIR" : "EISDIR");
    if (isMountPoint(source) || isMountPoint(target)) throw fail("EBUSY");
    if (replaced?.entries.size) throw fail("ENOTEMPTY");
    const hasSlot = replaced !== undefined || target.directory === this.#vacated;
    if (!hasSlot && moved.volume.lacks === "names") throw fail("ENOSPC");
    this.#vacated = source.directory;
    this.#unsynced.apply(
      [
        { directory: source.directory, name: source.name, entry: undefined },
        { directory: target.directory, name: target.name, entry: moved },
      ],
      // Without the earlier removals from the moved tree, it could end up inside itself.
      ({ directory, entry }) =>
        directory === replaced || (!entry && contains(moved, directory as Inode)),
    );
    this.#touch(moved, source.directory, target.directory);
  }

  /** Removes a file, a link or an empty directory. */
  remove(path: string): void {
    const place = this.resolve(path, false);
    const { directory, name, inode } = place;
    if (!inode) throw fileError("ENOENT", path);
    if (isMountPoint(place)) throw fileError("EBUSY", path);
    if (inode.entries.size > 0) throw fileError("ENOTEMPTY", path);
    this.#unsynced.apply([{ directory, name, entry: undefined }], (it) => it.directory === inode);
    this.#touch(inode, directory);
  }

  sync(inode: Inode): void {
    if (inode.kind === "directory") this.#unsynced.sync((directory) => directory === inode);
    else if (this.#dirtyFiles.delete(inode)) inode.syncedText = inode.text;
  }

  /** Syncs everything on one volume, or on all. */
  syncVolume(volume?: Volume): void {
    const isSynced = (inode: Inode) => volume === undefined || inode.volume === volume;
    this.#unsynced.sync((directory) => isSynced(directory as Inode));
    for (const file of this.#dirtyFiles) if (isSynced(file)) this.sync(file);
  }

  /** Calls `survives` for each unsynced change. Mounts remain, as after a reboot that repeats them. */
  cutPower(survives: () => boolean): void {
    this.#unsynced.cutPower(survives);
    for (const file of this.#dirtyFiles) {
      const { text, syncedText } = file;
      const torn = text.slice(0, Math.ceil((text.length + syncedText.length) / 2));
      const [hasBegun, hasEnded] = [survives(), survives()];
      if (!hasBegun) file.text = syncedText;
      else if (!hasEnded && text.startsWith(syncedText)) file.text = torn;
      this.sync(file);
    }
    this.#descriptors.clear();
    this.version++;
  }

  #directoryAt(path: string): Inode {
    const inode = this.get(path);
    if (inode.kind !== "directory") throw fileError("ENOTDIR", path);
    return inode;
  }

  #uncover(inode: Inode): Inode {
    return this.#mounts.get(inode) ?? inode;
  }

  #newInode(kind: Inode["kind"], volume: Volume, mode: number, { uid, gid }: Owner): Inode {
    const timeMs = this.#touch();
    const contents = { entries: new Map(), text: "", syncedText: "" };
    const attributes = { uid, gid, mode, ctimeMs: timeMs, mtimeMs: timeMs };
    return { ino: ++this.#inodes, kind, volume, ...contents, ...attributes };
  }

  /** Every change gets a later time than the one before. */
  #touch(...inodes: Inode[]): number {
    this.version++;
    this.#lastMs = Math.max(this.#lastMs + 0.001, this.#now());
    for (const inode of inodes) inode.ctimeMs = this.#lastMs;
    return this.#lastMs;
  }
}

export function fileError(code: string, ...paths: string[]): NodeJS.ErrnoException {
  const message = `${code}: ${paths.map((path) => `'${path}'`).join(" -> ")}`;
  // A simulation creates millions of these errors, and a stack trace would take most of its time.
  const error = Object.create(Error.prototype);
  return Object.assign(error, { message, code, syscall: "simulated", path: paths[0] });
}

function isMountPoint({ directory, inode }: Place): boolean {
  return inode !== undefined && inode.volume !== directory.volume;
}

function contains(outer: Inode, inner: Inode): boolean {
  if (outer.kind !== "directory") return false;
  return outer === inner || [...outer.entries.values()].some((entry) => contains(entry, inner));
}
