// The TreeDisk of a root process on a MemoryFileSystem. It makes the same sequence of system calls as
// the real one, so a simulation can interrupt it between any two. test/contracts/tree-disk.test.ts
// compares the two implementations.

import type { Stats } from "node:fs";
import { posix } from "node:path";
import type { DiskFile, OpenMode } from "../disk/disk.ts";
import type { TreeDisk } from "../disk/tree-disk.ts";
import type { Owner } from "../disk/untrusted-tree.ts";
import { fileError, type Inode, type MemoryFileSystem } from "./memory-file-system.ts";

/** Lets a simulation delay, observe and interrupt the system calls of one process. */
export interface CallHooks {
  /** Delays a call. It must never resolve once the process has died. */
  wait(isChange: boolean): Promise<void> | undefined;
  /** Runs just before a change or a sync. It throws if the process dies instead. */
  beforeChange(call: string, paths: readonly string[]): void;
}

const noHooks: CallHooks = { wait: () => undefined, beforeChange: () => {} };
const maxDepth = 100;
const { dirname, join } = posix;

export function memoryTreeDisk(files: MemoryFileSystem, hooks = noHooks): TreeDisk {
  const calls = new SystemCalls(files, hooks);
  return { ...plainOperations(calls), ...entryOperations(calls), ...treeOperations(calls) };
}

class SystemCalls {
  readonly files: MemoryFileSystem;
  readonly hooks: CallHooks;

  constructor(files: MemoryFileSystem, hooks: CallHooks) {
    this.files = files;
    this.hooks = hooks;
  }

  /** With `ignored`, those errors yield undefined. */
  read<Result>(call: () => Result): Promise<Result>;
  read<Result>(call: () => Result, ignored: string[]): Promise<Result | undefined>;
  async read<Result>(call: () => Result, ignored: string[] = []): Promise<Result | undefined> {
    await this.hooks.wait(false);
    try {
      return call();
    } catch (error) {
      if (!ignored.includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
    }
  }

  async change<Result>(name: string, paths: string[], call: () => Result): Promise<Result> {
    await this.hooks.wait(true);
    this.hooks.beforeChange(name, paths);
    return call();
  }

  lstat(path: string): Promise<Stats | undefined> {
    return this.read(() => statsOf(this.files.get(path, false)), ["ENOENT"]);
  }

  chown(path: string, { uid, gid }: Owner): Promise<void> {
    const { files } = this;
    return this.change("chown", [path], () =>
      files.setAttributes(files.get(path, false), { uid, gid }),
    );
  }

  chmod(path: string, mode: (before: number) => number): Promise<void> {
    return this.change("chmod", [path], () => {
      const inode = this.files.get(path);
      this.files.setAttributes(inode, { mode: mode(inode.mode) });
    });
  }

  async enter<Result>(path: string, use: (path: string, owner: Owner) => Promise<Result>) {
    const inode = await this.read(() => this.files.get(path, false));
    if (inode.kind !== "directory") throw new Error("the path leads through a link or a file");
    const directory = this.files.openDirectory(inode);
    try {
      return await use(directory.path, inode);
    } catch (error) {
      if (error instanceof Error) error.message = error.message.replaceAll(directory.path, path);
      throw error;
    } finally {
      directory.close();
    }
  }

  async removeTree(path: string): Promise<void> {
    const stats = await this.lstat(path);
    if (!stats) return;
    if (stats.isDirectory()) {
      await this.enter(path, async (directory) => {
        for (const name of await this.read(() => this.files.list(directory)))
          await this.removeTree(join(directory, name));
      });
    }
    await this.change("remove", [path], () => this.files.remove(path)).catch(ignoreMissing);
  }

  async open(path: string, mode: OpenMode): Promise<DiskFile> {
    const { files } = this;
    const inode = mode.startsWith("create")
      ? await this.change("create", [path], () => files.create(path, "file", 0o600))
      : await this.read(() => files.get(path));
    const bytes = () => {
      if (inode.kind === "directory") throw fileError("EISDIR", path);
      return Buffer.from(inode.text, "latin1");
    };
    const readNow = (buffer: Uint8Array, length: number, position: number) => {
      const part = bytes().subarray(position, position + length);
      return part.copy(buffer);
    };
    const edit = (next: (text: string) => string) =>
      this.change("write", [path], () => {
        if (mode === "read" || mode === "read-uncached") throw fileError("EBADF", path);
        files.write(inode, next(inode.text));
        if (mode.endsWith("durable")) files.sync(inode);
      });
    return {
      readNow,
      read: (buffer, position) => this.read(() => readNow(buffer, buffer.length, position)),
      write: (source, start, end, at) => {
        const added = Buffer.from(source.subarray(start, end)).toString("latin1");
        return edit((it) => it.slice(0, at).padEnd(at, "\0") + added + it.slice(at + added.length));
      },
      truncate: (size) => edit((text) => text.slice(0, size).padEnd(size, "\0")),
      datasync: () => this.change("sync", [path], () => files.sync(inode)),
      size: () => this.read(() => bytes().length),
      close: async () => {},
    };
  }
}

function plainOperations(calls: SystemCalls) {
  const { files } = calls;
  const stat = (path: string) => calls.read(() => files.get(path), ["ENOENT"]);
  return {
    open: (path, mode) => calls.open(path, mode),
    list: async (path) => (await calls.read(() => files.list(path), ["ENOENT"])) ?? [],
    exists: async (path) => (await stat(path)) !== undefined,
    modifiedAt: async (path) => (await stat(path))?.mtimeMs,
    freeBytes: async (path) => ((await stat(path))?.volume.lacks ? 0 : 2 ** 40),
    async makeFolder(path) {
      if ((await stat(path).catch(() => undefined))?.kind === "directory") return;
      await calls.change("mkdir", [path], () => files.makeDirectories(path, 0o700));
    },
    rename: (from, to) => calls.change("rename", [from, to], () => files.rename(from, to)),
    link: (from, to) => calls.change("link", [from, to], () => files.link(from, to)),
    remove: (path) => calls.removeTree(path),
    syncFolder: (path) => calls.change("sync", [path], () => files.sync(files.get(path))),
  } satisfies Partial<TreeDisk>;
}

function entryOperations(calls: SystemCalls) {
  const { files, hooks } = calls;
  const contentsOf = (path: string) => {
    const inode = files.get(path, false);
    if (inode.kind !== "file") throw fileError(inode.kind === "link" ? "ELOOP" : "EISDIR", path);
    return inode;
  };
  const readEntry = (path: string, maxBytes: number) =>
    calls.read(() => Buffer.from(contentsOf(path).text.slice(0, maxBytes), "latin1").toString());
  const readLink = async (path: string) => {
    const inode = await calls.read(() => files.get(path, false), ["ENOENT", "ENOTDIR"]);
    return inode?.kind === "link" ? inode.text : undefined;
  };
  const realPath = (path: string) =>
    files.get(path) && files.withoutDescriptor(files.resolve(path, true).path);
  return {
    readEntry,
    readLink,
    statEntry: (path) => calls.lstat(path),
    startsWith: async (path, text) =>
      (await readEntry(path, Buffer.byteLength(text)).catch(() => undefined)) === text,
    isLinkTo: async (path, target) => (await readLink(path).catch(() => undefined)) === target,
    realPath: (path) => calls.read(() => realPath(path), ["ENOENT", "ENOTDIR", "ELOOP"]),
    mountOf: (path) =>
      calls.read(() => {
        const { volume } = files.get(path);
        let top = path;
        while (top !== "/" && files.get(dirname(top)).volume === volume) top = dirname(top);
        return top;
      }),
    makePrivate: (path) => calls.enter(path, (directory) => calls.chmod(directory, () => 0o700)),
    allowTraversal: (path) => calls.chmod(path, (mode) => mode | 0o011),
    allowReading: (path, isDirectory) =>
      calls.chmod(path, () => (isDirectory ? 0o755 : 0o644)).catch(() => undefined),
    replaceWithLink(path, target, moveTo) {
      if (moveTo !== undefined) {
        hooks.beforeChange("rename", [path, moveTo]);
        files.rename(path, moveTo);
      }
      hooks.beforeChange("symlink", [path, target]);
      try {
        files.create(path, "link", 0o777, undefined, target);
      } catch (error) {
        if (moveTo !== undefined) files.rename(moveTo, path);
        throw error;
      }
    },
    copyAttributes: (stats, to) => calls.chown(to, stats),
    async copyEntry(from, stats, to, owner) {
      const { ino, ctimeMs, text } = await calls.read(() => ({ ...contentsOf(from) }));
      if (ino !== stats.ino || ctimeMs !== stats.ctimeMs)
        throw new Error("a file has been replaced");
      const create = () => files.find(to) ?? files.create(to, "file", 0o644);
      const copy = await calls.change("create", [to], create);
      await calls.change("write", [to], () => files.write(copy, text));
      await calls.change("sync", [to], () => files.sync(copy));
      await calls.chown(to, owner);
    },
  } satisfies Partial<TreeDisk>;
}

function treeOperations(calls: SystemCalls) {
  const { files } = calls;
  const withEntry: TreeDisk["withEntry"] = (root, relative, use) => {
    const [name = "", ...rest] = relative.split("/");
    return calls.enter(root, async (directory, owner) => {
      const path = join(directory, name);
      if (rest.length === 0) return use(path);
      if (!(await calls.lstat(path))) {
        await calls.change("mkdir", [path], () => files.create(path, "directory", 0o755));
        await calls.chown(path, owner);
      }
      return withEntry(path, rest.join("/"), use);
    });
  };
  const walkTree: TreeDisk["walkTree"] = (root, visit, parents = []) =>
    calls
      .enter(root, async (directory) => {
        if (parents.length > maxDepth) throw new Error(`${parents[0]} has over ${maxDepth} levels`);
        for (const name of await calls.read(() => files.list(directory))) {
          const [path, names] = [join(directory, name), [...parents, name]];
          const stats = await calls.lstat(path);
          if (stats && (await visit(names.join("/"), stats, path)) && stats.isDirectory())
            await walkTree(path, visit, names);
        }
      })
      .catch(ignoreMissing);
  return {
    withEntry,
    walkTree,
    removeTree: (path) => calls.removeTree(path),
    async transferTree(root, owner, strayUids = []) {
      const before = await calls.read(() => files.get(root, false).uid);
      const from = [before, ...strayUids].filter((it) => it !== owner.uid);
      if (from.length === 0) return;
      await walkTree(root, async (_, stats, path) => {
        if (from.includes(stats.uid)) await calls.chown(path, owner).catch(ignoreMissing);
        return true;
      });
      await calls.chown(root, owner);
    },
  } satisfies Partial<TreeDisk>;
}

const typeBits = { file: 0o100000, directory: 0o040000, link: 0o120000 };

function statsOf({ ino, kind, volume, text, uid, gid, mode, ctimeMs, mtimeMs }: Inode): Stats {
  const stats: Partial<Stats> = {
    ino,
    uid,
    gid,
    ctimeMs,
    mtimeMs,
    dev: volume.dev,
    size: text.length,
    mode: typeBits[kind] | mode,
    isFile: () => kind === "file",
    isDirectory: () => kind === "directory",
    isSymbolicLink: () => kind === "link",
  };
  return stats as Stats;
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}
