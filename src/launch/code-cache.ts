// A compile cache with one file per chunk. Each file holds a CRC-32 of the source and the code,
// followed by the code.
//
// V8 checks only the length of the source before it runs cached code, so this class must reject
// files that are stale, corrupt or owned by another user. The cache is optional, and any failure
// only costs time.

import fs from "node:fs";
import { isAbsolute, join } from "node:path";
import zlib from "node:zlib";

type Environment = Readonly<Record<string, string | undefined>>;

const checksumBytes = 4;
const newFile = { flag: "wx", mode: 0o600 } as const;
const maxFileBytes = 32 * 1024 * 1024;

export class CodeCache {
  readonly #folder: string;
  #isWritable = true;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /**
   * Opens the cache in `programFolder`, so that it is deleted with the package, or else in the
   * user's cache directory. Returns undefined if caching is disabled or no directory is usable.
   */
  static open(environment: Environment, programFolder?: string): CodeCache | undefined {
    // zlib.crc32 is missing in Node 21 to 22.1.
    if (environment.NODE_DISABLE_COMPILE_CACHE || zlib.crc32 === undefined) return undefined;
    const folder = chooseDirectory(environment, programFolder);
    if (folder === undefined) return undefined;
    // Compiled code is valid for only one V8 version and set of flags, and servers use other flags
    // than clients.
    const flags = zlib.crc32(process.execArgv.join(" ")).toString(16);
    const kind = [process.version, process.arch, process.getuid?.() ?? 0, flags].join("-");
    return new CodeCache(join(folder, kind));
  }

  read(name: string, source: Buffer): Buffer | undefined {
    try {
      const file = readOwnFile(join(this.#folder, name));
      if (file === undefined) return undefined;
      const code = file.subarray(checksumBytes);
      return file.readUInt32LE(0) === checksumOf(source, code) ? code : undefined;
    } catch {
      return undefined;
    }
  }

  /**
   * Writes a cache file. The write need not be atomic, because a partial file fails its checksum.
   * After one failure, later writes are skipped.
   */
  write(name: string, source: Buffer, compiled: () => Buffer): void {
    if (!this.#isWritable) return;
    const path = join(this.#folder, name);
    try {
      fs.mkdirSync(this.#folder, { recursive: true });
      // Always create a new file, so that the write cannot follow a symlink planted at this path.
      fs.rmSync(path, { force: true });
      fs.writeFileSync(path, fileOf(source, compiled()), newFile);
    } catch {
      this.#isWritable = false;
    }
  }

  /** Like `write`, for a process that keeps running and must not block on a hung disk. */
  async writeInBackground(name: string, source: Buffer, compiled: () => Buffer): Promise<void> {
    if (!this.#isWritable) return;
    const path = join(this.#folder, name);
    try {
      await fs.promises.mkdir(this.#folder, { recursive: true });
      await fs.promises.rm(path, { force: true });
      await fs.promises.writeFile(path, fileOf(source, compiled()), newFile);
    } catch {
      this.#isWritable = false;
    }
  }
}

function fileOf(source: Buffer, code: Buffer): Buffer {
  const checksum = Buffer.alloc(checksumBytes);
  checksum.writeUInt32LE(checksumOf(source, code));
  return Buffer.concat([checksum, code]);
}

function chooseDirectory(environment: Environment, programFolder?: string): string | undefined {
  const {
    NODE_COMPILE_CACHE,
    XDG_CACHE_HOME = "",
    HOME = environment.USERPROFILE ?? "",
  } = environment;
  if (NODE_COMPILE_CACHE) return join(NODE_COMPILE_CACHE, "portal");
  if (programFolder !== undefined && isOwnWritableDirectory(programFolder)) {
    return join(programFolder, ".code-cache");
  }
  if (isOwnWritableDirectory(XDG_CACHE_HOME)) return join(XDG_CACHE_HOME, "portal");
  return isOwnWritableDirectory(HOME) ? join(HOME, ".cache/portal") : undefined;
}

/**
 * Returns whether the directory is writable and belongs to this user. Root can write anywhere, but
 * would leave files that the directory's owner cannot delete.
 */
function isOwnWritableDirectory(path: string): boolean {
  try {
    fs.accessSync(path, fs.constants.W_OK);
    return isAbsolute(path) && isOwn(fs.statSync(path));
  } catch {
    return false;
  }
}

function readOwnFile(path: string): Buffer | undefined {
  const descriptor = fs.openSync(path, "r");
  try {
    const stats = fs.fstatSync(descriptor);
    if (!isOwn(stats) || stats.size > maxFileBytes) return undefined;
    const file = Buffer.allocUnsafe(stats.size);
    return file.subarray(0, fs.readSync(descriptor, file));
  } finally {
    fs.closeSync(descriptor);
  }
}

function isOwn({ uid }: fs.Stats): boolean {
  return uid === (process.getuid?.() ?? uid);
}

function checksumOf(source: Buffer, code: Buffer): number {
  return zlib.crc32(code, zlib.crc32(source));
}
