// Reads a tar archive, plain or gzipped, as a stream of validated entries and their contents. The
// tar library parses the format, and archive-rules.ts decides which entries are acceptable.

import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { Parser, type ReadEntry } from "tar";
import { errorText } from "../../base/error-text.ts";
import {
  type ArchiveEntry,
  ArchiveError,
  type ArchiveLimits,
  ArchiveRules,
  quote,
  tooLarge,
} from "./archive-rules.ts";

export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** An entry, or the next part of the most recent file. */
export type ArchivePart = ArchiveEntry | { readonly type: "data"; readonly bytes: Buffer };

const sliceBytes = 64 * 1024;

/**
 * Yields every directory before its contents. Throws an ArchiveError if the archive is damaged,
 * exceeds a limit or breaks a rule. An error of `source` is rethrown as it is.
 */
export async function* readArchive(
  source: Chunks,
  limits: ArchiveLimits,
): AsyncGenerator<ArchivePart> {
  const rules = new ArchiveRules(limits);
  // The parser emits its events synchronously, so this holds the parts of at most one slice.
  const parts: ArchivePart[] = [];
  let failure: unknown;
  let hasEntries = false;
  let isComplete = false;
  const parser = new Parser({ strict: true, brotli: false, zstd: false });
  const onEntry = (entry: ReadEntry) => {
    hasEntries = true;
    try {
      if (entry.size > limits.maxUnpackedBytes) throw tooLarge("unpacked", limits.maxUnpackedBytes);
      const admitted = rules.admit(entryOf(entry));
      parts.push(...admitted);
      if (admitted.at(-1)?.type === "file") {
        entry.on("data", (bytes) => parts.push({ type: "data", bytes }));
      }
    } catch (error) {
      failure ??= error;
    }
    entry.resume();
  };
  parser.on("entry", onEntry).on("ignoredEntry", onEntry);
  parser.on("error", (error) => {
    failure ??= hasEntries ? damaged(errorText(error)) : notAnArchive();
  });
  parser.on("eof", () => {
    isComplete = true;
  });
  let totalBytes = 0;
  for await (const slice of decompress(source)) {
    // The parser would inflate a second layer of gzip itself, and bypass the size limit.
    if (totalBytes === 0 && isGzip(slice)) throw notAnArchive();
    totalBytes += slice.length;
    if (totalBytes > limits.maxUnpackedBytes) throw tooLarge("unpacked", limits.maxUnpackedBytes);
    // Read on after the end marker, so that gzip verifies its checksum.
    if (!isComplete) parser.write(slice);
    if (failure !== undefined) throw failure;
    yield* parts.splice(0);
  }
  if (!isComplete) throw hasEntries ? damaged("it ends too early") : notAnArchive();
}

/** Reads the whole archive without writing anything. Rejects like `readArchive`. */
export async function checkArchive(source: Chunks, limits: ArchiveLimits): Promise<void> {
  for await (const _ of readArchive(source, limits));
}

function entryOf({ type, path: name, linkpath = "", mode = 0 }: ReadEntry): ArchiveEntry {
  // The library returns a number for an extended header whose value consists of digits.
  const [path, target] = [String(name), String(linkpath)];
  switch (type) {
    case "File":
    case "OldFile":
    case "ContiguousFile":
      return { type: "file", path, isExecutable: (mode & 0o111) !== 0 };
    case "Directory":
      return { type: "directory", path };
    case "SymbolicLink":
      return { type: "symlink", path, target };
    case "Link":
      return { type: "hard-link", path, target };
    default:
      throw new ArchiveError(`${quote(path)} is not a file, directory or link (${type})`);
  }
}

/** Yields the tar stream in slices. It inflates only as fast as the caller consumes. */
async function* decompress(source: Chunks): AsyncGenerator<Buffer> {
  const slices = slicesOf(source);
  try {
    const { value: first } = await slices.next();
    if (!first) return;
    const all = prepend(first, slices);
    if (!isGzip(first)) return yield* all;
    const gunzip = createGunzip({ chunkSize: sliceBytes });
    // The pipeline destroys `gunzip` with any error, which the iteration then throws.
    yield* slicesOf(pipeline(Readable.from(all), gunzip, () => undefined));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw String(code).startsWith("Z_") ? damaged(errorText(error)) : error;
  } finally {
    await slices.return(undefined);
  }
}

/** Splits large chunks, and joins the first ones until they are long enough to identify a format. */
async function* slicesOf(source: Chunks): AsyncGenerator<Buffer, undefined> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of source) {
    let bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    if (head !== undefined) {
      if (head.length > 0) bytes = Buffer.concat([head, bytes]);
      head = bytes.length < 2 ? bytes : undefined;
      if (head !== undefined) continue;
    }
    for (let at = 0; at < bytes.length; at += sliceBytes) yield bytes.subarray(at, at + sliceBytes);
  }
}

async function* prepend(first: Buffer, rest: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield first;
  yield* rest;
}

function isGzip(bytes: Buffer): boolean {
  return bytes[0] === 0x1f && bytes[1] === 0x8b;
}

function damaged(detail: string): ArchiveError {
  return new ArchiveError(`it is damaged (${detail})`);
}

function notAnArchive(): ArchiveError {
  return new ArchiveError("it is not a .tar or .tar.gz archive");
}
