// Packs a directory into a tar archive, reproducibly. The archive depends only on the
// names, contents, link targets and executable bits, and not on times, owners or listing order.
//
// Small files are read synchronously. Only commands pack directories, and for the thousands of files
// in node_modules, the round trips to the thread pool would take longer than the reads.

import { createReadStream, lstatSync, readdirSync, readFileSync } from "node:fs";
import { open, readlink, realpath } from "node:fs/promises";
import { dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { Header, type HeaderData, Pax } from "tar";
import { platform } from "../platform/platform.ts";
import {
  ArchiveError,
  type ArchiveLimits,
  ArchiveRules,
  quote,
  tooLarge,
} from "./archive-rules.ts";
import { compilePattern } from "./path-pattern.ts";

export interface PackOptions extends ArchiveLimits {
  readonly maxPackedBytes: number;
  readonly omitsFile?: (path: string) => Promise<boolean>;
  /** Receives the relative path of each packed file. */
  readonly onFile?: (path: string) => void;
  /** Patterns of entries to omit. See `compilePattern`. */
  readonly exclude?: readonly string[];
  /** A comment in the archive's global header. It changes the checksum, but none of the files. */
  readonly comment?: string | undefined;
}

const blockBytes = 512;
const batchBytes = 256 * 1024;
/** The position in a gzip header that names the operating system, and the value for "unknown". */
const gzipSystem = { offset: 9, unknown: 255 } as const;

/** Yields the plain tar stream. Throws an ArchiveError if a limit or rule is broken, or a system error. */
export async function* tarDirectory(
  directory: string,
  options: PackOptions,
): AsyncGenerator<Buffer> {
  if (options.comment) yield new Pax({ comment: options.comment }, true).encode();
  yield* inBatches(new DirectoryWalk(await realpath(directory), options).blocks());
}

/** Returns the gzipped archive, up to `maxPackedBytes`. Rejects like `tarDirectory`. */
export async function packDirectory(directory: string, options: PackOptions): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let packedBytes = 0;
  await pipeline(
    tarDirectory(directory, options),
    createGzip(),
    async (packed: AsyncIterable<Buffer>) => {
      for await (const chunk of packed) {
        chunks.push(chunk);
        packedBytes += chunk.length;
        if (packedBytes > options.maxPackedBytes) break;
      }
    },
  ).catch((error) => {
    if (packedBytes <= options.maxPackedBytes) throw error;
  });
  if (packedBytes > options.maxPackedBytes) throw tooLarge("packed", options.maxPackedBytes);
  const archive = Buffer.concat(chunks);
  archive[gzipSystem.offset] = gzipSystem.unknown;
  return archive;
}

class DirectoryWalk {
  readonly #root: string;
  readonly #maxBytes: number;
  readonly #excluded: readonly RegExp[];
  readonly #rules: ArchiveRules;
  readonly #onFile: PackOptions["onFile"];
  readonly #omitsFile: PackOptions["omitsFile"];
  #bytes = 0;

  constructor(root: string, options: PackOptions) {
    this.#root = root;
    this.#onFile = options.onFile;
    this.#omitsFile = options.omitsFile;
    this.#maxBytes = options.maxUnpackedBytes;
    this.#excluded = (options.exclude ?? []).map(compilePattern);
    this.#rules = new ArchiveRules(options);
  }

  async *blocks(): AsyncGenerator<Buffer> {
    // Recursive generators would pass each block through one promise for each level of the tree.
    const stack = this.#entriesOf("");
    for (let path = stack.pop(); path !== undefined; path = stack.pop()) {
      if (this.#excluded.some((pattern) => pattern.test(path))) continue;
      const stats = lstatSync(join(this.#root, path));
      if (stats.isDirectory()) {
        this.#rules.admit({ type: "directory", path });
        yield* header({ type: "Directory", path: `${path}/`, mode: 0o755 });
        for (const entry of this.#entriesOf(`${path}/`)) stack.push(entry);
      } else if (stats.isSymbolicLink()) {
        const target = await this.#targetOf(path);
        this.#rules.admit({ type: "symlink", path, target });
        yield* header({ type: "SymbolicLink", path, linkpath: target, mode: 0o777 });
      } else if (stats.isFile()) {
        if (await this.#omitsFile?.(path)) continue;
        const isExecutable = platform.hasExecutableBit
          ? (stats.mode & 0o111) !== 0
          : await isUnixProgram(join(this.#root, path));
        yield* this.#file(path, stats.size, isExecutable);
      } else {
        throw new ArchiveError(`${quote(path)} is not a file, directory or link`);
      }
    }
    yield Buffer.alloc(2 * blockBytes);
  }

  /** Returns the paths in a directory in descending order, so that a stack yields them sorted. */
  #entriesOf(prefix: string): string[] {
    const names = readdirSync(join(this.#root, prefix)).sort().reverse();
    return names.map((name) => prefix + name);
  }

  async *#file(path: string, size: number, isExecutable: boolean): AsyncGenerator<Buffer> {
    this.#rules.admit({ type: "file", path, isExecutable });
    this.#onFile?.(path);
    this.#bytes += size;
    if (this.#bytes > this.#maxBytes) throw tooLarge("unpacked", this.#maxBytes);
    yield* header({ type: "File", path, size, mode: isExecutable ? 0o755 : 0o644 });
    const file = join(this.#root, path);
    let readBytes = 0;
    for await (const chunk of size < batchBytes ? [readFileSync(file)] : createReadStream(file)) {
      readBytes += chunk.length;
      if (readBytes > size) break;
      yield chunk;
    }
    if (readBytes !== size) throw new ArchiveError(`${quote(path)} changed while it was packed`);
    yield Buffer.alloc((blockBytes - (size % blockBytes)) % blockBytes);
  }

  /** Reads a link. An absolute target inside the directory becomes relative, so that it still works. */
  async #targetOf(path: string): Promise<string> {
    const link = join(this.#root, path);
    let target = await readlink(link);
    if (isAbsolute(target)) {
      const real = await realpath(target).catch(() => resolve(target));
      const isInside = (real + sep).startsWith(join(this.#root, sep));
      if (isInside) target = relative(dirname(link), real) || ".";
    }
    return target.replaceAll(sep, "/");
  }
}

/** Recognizes scripts and ELF files, which a Linux agent could not start without the executable bit. */
async function isUnixProgram(path: string): Promise<boolean> {
  const file = await open(path);
  const { buffer } = await file.read(Buffer.alloc(4), 0, 4, 0).finally(() => file.close());
  return ["#!", "\x7fELF"].some((magic) => buffer.toString("latin1").startsWith(magic));
}

function* header(data: Pick<HeaderData, "type" | "path" | "linkpath" | "size" | "mode">) {
  const block = Buffer.alloc(blockBytes);
  const needsPax = new Header({ size: 0, uid: 0, gid: 0, mtime: new Date(0), ...data }).encode(
    block,
  );
  if (needsPax) yield new Pax(data).encode();
  yield block;
}

/** Joins small blocks, because each write to gzip costs a round trip to the thread pool. */
async function* inBatches(blocks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const batch: Buffer[] = [];
  let bytes = 0;
  for await (const block of blocks) {
    batch.push(block);
    bytes += block.length;
    if (bytes < batchBytes) continue;
    yield Buffer.concat(batch.splice(0));
    bytes = 0;
  }
  yield Buffer.concat(batch);
}
