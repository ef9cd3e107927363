// Stores tar streams as content-defined chunks, which artifacts share. Each chunk is gzipped
// separately and named after the hash of its plain bytes. An artifact's manifest lists the ids of
// its chunks. An index holds each chunk's size, so that chunks can be listed without reading them.
// A chunk and its index entry are written and deleted in one transaction.
//
// The artifacts and chunks that one app's deploy token uploads have names that begin with "APP/".
// They are shared only within that app, so a token can neither detect nor replace another's code.
//
// Invariant: a complete artifact has all of its chunks.
//
// An upload first writes its record, its manifest and the fence key in one transaction, and only
// then reads the index. The pruner deletes the chunks that no manifest lists, on the condition that
// the fence is as it was when the pruner listed the records. So a deletion either commits before
// the upload reads the index, and the chunk is sent again, or it takes the manifest into account.
// Reference counts would instead cost a write for every unchanged chunk.

import { createHash } from "node:crypto";
import { promisify } from "node:util";
import { gunzipSync, gzip, gzipSync } from "node:zlib";
import { ArchiveError, tooLarge } from "../../../io/archive/archive-rules.ts";
import { maxChunkBytes, splitStream } from "../../../io/archive/split-stream.ts";
import { artifactChunkBytes, artifactLimits, namespaceOf } from "../model/artifact.ts";
import { keys, prefixes } from "../model/keys.ts";
import { textOf } from "../store/record.ts";
import { type Change, type Condition, maxCommitSteps, type Store } from "../store/store.ts";

type Reader = Pick<Store, "readKeys">;

interface Chunk {
  readonly id: string;
  /** The packed size. */
  readonly bytes: number;
  pack(): Buffer;
}

export interface SplitArchive {
  /** The checksum of the plain tar stream, which does not depend on the build of zlib. */
  readonly sha256: string;
  /** The packed size of the distinct chunks. */
  readonly bytes: number;
  readonly manifest: Buffer;
  readonly chunks: readonly Chunk[];
}

/** An id is a truncated SHA-256 hash, so that a manifest fits into one value. */
const idBytes = 20;
/** Each chunk takes two steps of a transaction, and one more step is the condition. */
const maxChunksPerCommit = Math.floor((maxCommitSteps - 1) / 2);
const chunksPerRead = 12;
/** Compression takes most of the time of packing, so it runs on the thread pool meanwhile. */
const maxParallelCompressions = 8;
/** Beyond this, chunks that the store has are compressed too, which saves memory. */
const maxUnpackedBytes = 128 * 1024 * 1024;

/**
 * Splits and compresses a tar stream in memory. Rejects with an ArchiveError if it is too large.
 * `stored` has the packed sizes of the store's chunks, by id without the namespace. Such a chunk is
 * compressed only if it has to be sent after all, for example because it has been pruned since.
 */
export async function splitArchive(
  tar: AsyncIterable<Buffer>,
  stored: ReadonlyMap<string, number> = new Map(),
): Promise<SplitArchive> {
  const { maxDirectoryBytes } = artifactLimits;
  const hash = createHash("sha256");
  const ids: string[] = [];
  const seen = new Set<string>();
  const chunks: Chunk[] = [];
  const inFlight: Promise<Chunk>[] = [];
  let [bytes, unpackedBytes] = [0, 0];
  const finishOldest = async () => {
    const chunk = await (inFlight.shift() as Promise<Chunk>);
    chunks.push(chunk);
    bytes += chunk.bytes;
    if (bytes > maxDirectoryBytes) throw tooLarge("packed", maxDirectoryBytes);
  };
  for await (const plain of splitStream(tar)) {
    const id = idOf(plain);
    hash.update(plain);
    if (ids.push(id) * idBytes > artifactChunkBytes) {
      throw new ArchiveError(`it has more than ${ids.length - 1} chunks`);
    }
    if (seen.has(id)) continue;
    seen.add(id);
    const size = unpackedBytes < maxUnpackedBytes && stored.get(id);
    if (size) unpackedBytes += plain.length;
    inFlight.push(size ? deferredChunk(id, plain, size) : packedChunk(id, plain));
    if (inFlight.length === maxParallelCompressions) await finishOldest();
  }
  while (inFlight.length > 0) await finishOldest();
  const manifest = gzipSync(Buffer.from(ids.join(""), "hex"));
  return { sha256: hash.digest("hex"), bytes, manifest, chunks };
}

async function packedChunk(id: string, plain: Buffer): Promise<Chunk> {
  const packed = await promisify(gzip)(plain);
  return { id, bytes: packed.length, pack: () => packed };
}

async function deferredChunk(id: string, plain: Buffer, bytes: number): Promise<Chunk> {
  return { id, bytes, pack: () => gzipSync(plain) };
}

/** Returns the packed size of each chunk in the store's namespace, by id without the namespace. */
export async function readChunkSizes(store: Store): Promise<Map<string, number>> {
  const prefix = prefixes.chunkIndex + namespaceOf(store.app);
  const { entries } = await store.read([prefix]);
  return new Map(entries.map((entry) => [entry.key.slice(prefix.length), Number(textOf(entry))]));
}

/**
 * Returns the chunks that the index lacks. With `verify`, it adds each batch in which a chunk was
 * overwritten or deleted without its index entry.
 */
export async function findMissingChunks(
  store: Store,
  chunks: readonly Chunk[],
  verify: boolean,
): Promise<Chunk[]> {
  const { entries } = await store.read([prefixes.chunkIndex + namespaceOf(store.app)]);
  const revisions = new Map(entries.map(({ key, modRevision }) => [key, modRevision]));
  const missing: Chunk[] = [];
  for (const batch of batchesOf(chunks, maxCommitSteps)) {
    const intact = batch.map(({ id }) => ({
      key: keys.sharedChunk(id),
      modRevision: revisions.get(keys.chunkIndex(id)) ?? 0,
    }));
    const isDamaged = verify && !(await store.commit(intact, [])).committed;
    missing.push(...batch.filter(({ id }) => isDamaged || !revisions.has(keys.chunkIndex(id))));
  }
  return missing;
}

/** Returns false as soon as `condition` fails. */
export async function writeSharedChunks(
  store: Store,
  chunks: readonly Chunk[],
  condition: Condition,
): Promise<boolean> {
  const changes: Change[] = [];
  let bytes = 0;
  for (const [index, { id, pack }] of chunks.entries()) {
    const value = pack();
    changes.push({ put: keys.sharedChunk(id), value });
    changes.push({ put: keys.chunkIndex(id), value: String(value.length) });
    bytes += value.length;
    const isFull =
      bytes + maxChunkBytes > artifactChunkBytes || changes.length === 2 * maxChunksPerCommit;
    if (!isFull && index < chunks.length - 1) continue;
    if (!(await store.commit([condition], changes.splice(0))).committed) return false;
    bytes = 0;
  }
  return true;
}

/** Stops as soon as `fence` fails. */
export async function deleteSharedChunks(
  store: Store,
  ids: readonly string[],
  fence: Condition,
): Promise<void> {
  for (const batch of batchesOf(ids, maxChunksPerCommit)) {
    const changes = batch.flatMap((id) => [
      { delete: keys.sharedChunk(id) },
      { delete: keys.chunkIndex(id) },
    ]);
    if (!(await store.commit([fence], changes)).committed) return;
  }
}

/** Yields an artifact's plain tar stream. Throws an ArchiveError if a part is missing or damaged. */
export async function* readSharedChunks(store: Reader, name: string): AsyncGenerator<Buffer> {
  const damaged = (key: string) =>
    new ArchiveError(`it is damaged (at the key ${key}). Deploy the same code again to repair it`);
  const ids = await readManifest(store, name);
  if (ids.length === 0) throw damaged(keys.manifest(name));
  for (const batch of batchesOf(ids, chunksPerRead)) {
    const { entries } = await store.readKeys(batch.map(keys.sharedChunk));
    for (const id of batch) {
      const plain = inflate(entries.find(({ key }) => key === keys.sharedChunk(id))?.value);
      if (!plain || !id.endsWith(idOf(plain))) throw damaged(keys.sharedChunk(id));
      yield plain;
    }
  }
}

/** Returns the ids of an artifact's chunks, or none if its manifest is missing or damaged. */
export async function readManifest(store: Reader, name: string): Promise<string[]> {
  const [entry] = (await store.readKeys([keys.manifest(name)])).entries;
  const ids = inflate(entry?.value) ?? Buffer.alloc(0);
  const namespace = name.slice(0, name.indexOf("/") + 1);
  return Array.from(
    { length: ids.length / idBytes },
    (_, index) => namespace + ids.toString("hex", index * idBytes, (index + 1) * idBytes),
  );
}

function idOf(plain: Buffer): string {
  return createHash("sha256").update(plain).digest().toString("hex", 0, idBytes);
}

function inflate(packed: Uint8Array | undefined): Buffer | undefined {
  try {
    return packed && gunzipSync(packed, { maxOutputLength: artifactChunkBytes });
  } catch {
    return undefined;
  }
}

function* batchesOf<Item>(items: readonly Item[], size: number): Generator<Item[]> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}
