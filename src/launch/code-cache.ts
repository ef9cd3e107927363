// Compiled code in files, one for each chunk: the CRC-32 of source and code, then the code. V8 runs whatever it is given
// and compares no more than the source's length, so a file that is old, damaged or somebody else's is passed over here.
// Nothing depends on the cache: whatever fails costs time alone.

import fs from "node:fs";
import { isAbsolute, join } from "node:path";
import zlib from "node:zlib";

type Environment = Readonly<Record<string, string | undefined>>;

const sumBytes = 4;
const maxFileBytes = 32 * 1024 * 1024;

export class CodeCache {
  readonly #folder: string;
  #takesWrites = true;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** In `programFolder`, so that it goes with the package; among the user's caches where that can not be written. */
  static open(environment: Environment, programFolder?: string): CodeCache | undefined {
    // Node 21 to 22.1 have no CRC-32.
    if (environment.NODE_DISABLE_COMPILE_CACHE || zlib.crc32 === undefined) return undefined;
    const folder = folderFor(environment, programFolder);
    if (folder === undefined) return undefined;
    // Code fits one V8 with one set of flags; members and clients have different ones.
    const flags = zlib.crc32(process.execArgv.join(" ")).toString(16);
    const kind = [process.version, process.arch, process.getuid?.() ?? 0, flags].join("-");
    return new CodeCache(join(folder, kind));
  }

  read(name: string, source: Buffer): Buffer | undefined {
    try {
      const file = readOwnFile(join(this.#folder, name));
      if (file === undefined) return undefined;
      const code = file.subarray(sumBytes);
      return file.readUInt32LE(0) === sumOf(source, code) ? code : undefined;
    } catch {
      return undefined;
    }
  }

  /** Who reads meanwhile, or after a crash, finds a wrong sum. After one failure it tries no more. */
  write(name: string, source: Buffer, compiled: () => Buffer): void {
    if (!this.#takesWrites) return;
    const path = join(this.#folder, name);
    try {
      fs.mkdirSync(this.#folder, { recursive: true });
      const code = compiled();
      const sum = Buffer.alloc(sumBytes);
      sum.writeUInt32LE(sumOf(source, code));
      // A new file, never through a link that somebody has left there.
      fs.rmSync(path, { force: true });
      fs.writeFileSync(path, Buffer.concat([sum, code]), { flag: "wx", mode: 0o600 });
    } catch {
      this.#takesWrites = false;
    }
  }
}

function folderFor(environment: Environment, programFolder?: string): string | undefined {
  const { NODE_COMPILE_CACHE, XDG_CACHE_HOME = "", HOME = "" } = environment;
  if (NODE_COMPILE_CACHE) return join(NODE_COMPILE_CACHE, "portal");
  if (programFolder !== undefined && isOwnFolder(programFolder)) {
    return join(programFolder, ".code-cache");
  }
  if (isOwnFolder(XDG_CACHE_HOME)) return join(XDG_CACHE_HOME, "portal");
  return isOwnFolder(HOME) ? join(HOME, ".cache/portal") : undefined;
}

/** Root may write anywhere, but would leave files that the folder's owner can not remove. */
function isOwnFolder(path: string): boolean {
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
    const facts = fs.fstatSync(descriptor);
    if (!isOwn(facts) || facts.size > maxFileBytes) return undefined;
    const file = Buffer.allocUnsafe(facts.size);
    return file.subarray(0, fs.readSync(descriptor, file));
  } finally {
    fs.closeSync(descriptor);
  }
}

function isOwn({ uid }: fs.Stats): boolean {
  return uid === (process.getuid?.() ?? uid);
}

function sumOf(source: Buffer, code: Buffer): number {
  return zlib.crc32(code, zlib.crc32(source));
}
