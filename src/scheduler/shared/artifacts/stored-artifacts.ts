// Writes and reads the artifacts in the store. An artifact has one record and numbered chunks.
// These hold either a whole archive or, for a directory, a manifest (see shared-chunks.ts).
//
// Invariants:
//
// - A numbered chunk exists only while its record does. Each is written on the condition that the
//   record exists, and the pruner deletes them and the record in one transaction.
// - The pruner never deletes an artifact that a generation names. The transaction that creates the
//   generation also rewrites the record (`pinArtifact`), and the pruner's deletion is conditional on
//   the revision of the record that it read together with the generations.
//
// Concurrent uploads of one artifact write identical chunks, so they need no coordination.

import { createHash } from "node:crypto";
import { ArchiveError, tooLarge } from "../../../io/archive/archive-rules.ts";
import {
  type Artifact,
  type ArtifactRecord,
  artifactChunkBytes,
  artifactLimits,
  artifactRecordSchema,
  namespaceOf,
  releaseId,
  storedName,
} from "../model/artifact.ts";
import { ControlError } from "../model/control-error.ts";
import { describeBytes } from "../model/describe.ts";
import { keys } from "../model/keys.ts";
import { parseRecord } from "../store/record.ts";
import {
  type Change,
  type Condition,
  putJson,
  type Store,
  unchangedEntry,
} from "../store/store.ts";
import {
  findMissingChunks,
  readSharedChunks,
  type SplitArchive,
  writeSharedChunks,
} from "./shared-chunks.ts";

type Reader = Pick<Store, "readKeys" | "pinsArtifacts">;

export interface StoredArtifact {
  readonly sha256: string;
  readonly bytes: number;
  /** False if the store already had the whole artifact. */
  readonly isNew: boolean;
}

interface Upload {
  readonly sha256: string;
  readonly record: Omit<ArtifactRecord, "isComplete">;
  /** The space that a new artifact is known to need before anything is written. */
  readonly minBytes: number;
  /** Changes to commit together with the first write of the record. */
  readonly firstChanges: readonly Change[];
  /** Writes the content. Returns false if the record was deleted meanwhile. */
  write(exists: Condition, wasComplete: boolean): Promise<boolean>;
}

const maxAttempts = 8;
/** An upload must leave this share of the store's quota free for other writes. */
const reservedShare = 0.2;

/**
 * Validates an archive and stores it. It also completes an interrupted upload, and repairs damaged
 * chunks. Rejects with an ArchiveError if the archive is unusable.
 */
export async function storeArtifact(store: Store, archive: Uint8Array): Promise<StoredArtifact> {
  const { maxStoredBytes } = artifactLimits;
  if (archive.length > maxStoredBytes) throw tooLarge("packed", maxStoredBytes);
  const sha256 = createHash("sha256").update(archive).digest("hex");
  const { checkArchive } = await import("../../../io/archive/read-archive.ts");
  const bytes = archive.length;
  const name = storedName(uploadedArtifact(store, sha256));
  // This read comes first, so that a caller without permission causes no unpacking.
  await findArtifact(store, name);
  await checkArchive([archive], artifactLimits);
  return upload(store, {
    sha256,
    record: { bytes },
    minBytes: bytes,
    firstChanges: [],
    write: (exists) => writeChunks(store, name, archive, [exists]),
  });
}

/** Sends only the chunks that the store lacks. Storing an artifact again repairs its chunks. */
export function storeSplitArchive(store: Store, archive: SplitArchive): Promise<StoredArtifact> {
  const { sha256, bytes, manifest } = archive;
  const namespace = namespaceOf(store.app);
  const chunks = archive.chunks.map((chunk) => ({ ...chunk, id: namespace + chunk.id }));
  return upload(store, {
    sha256,
    record: { bytes, isShared: true },
    minBytes: manifest.length,
    firstChanges: [
      { put: keys.manifest(namespace + sha256), value: manifest },
      { put: keys.uploadFence, value: "" },
    ],
    async write(exists, wasComplete) {
      const missing = await findMissingChunks(store, chunks, wasComplete);
      const newBytes = missing.reduce((sum, chunk) => sum + chunk.bytes, 0);
      if (newBytes > 0) await requireSpace(store, newBytes);
      return writeSharedChunks(store, missing, exists);
    },
  });
}

async function upload(
  store: Store,
  { sha256, record, minBytes, firstChanges, write }: Upload,
): Promise<StoredArtifact> {
  const { bytes } = record;
  const name = storedName(uploadedArtifact(store, sha256));
  const key = keys.artifact(name);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const found = await findArtifact(store, name);
    const wasComplete = found?.record?.isComplete ?? false;
    // A plain tar file can have the checksum of a directory, and the two layouts must not mix.
    if (found?.record && found.record.isShared !== record.isShared) {
      const changes = wasComplete ? [putJson(key, found.record)] : artifactDeletion(name);
      const { committed } = await store.commit([unchangedEntry(found.entry)], changes);
      if (committed && wasComplete) return { sha256, bytes, isNew: false };
      continue;
    }
    if (!wasComplete) await requireSpace(store, minBytes);
    // Rewriting an existing record restarts the pruner's grace period.
    const begun = await store.commit(
      [{ key, modRevision: found?.entry.modRevision ?? 0 }],
      [putJson(key, { ...record, isComplete: wasComplete }), ...firstChanges],
    );
    if (!begun.committed) continue;
    const exists = { key, createRevision: found?.entry.createRevision ?? begun.revision };
    if (!(await write(exists, wasComplete))) continue;
    const ended = await store.commit([exists], [putJson(key, { ...record, isComplete: true })]);
    if (ended.committed) return { sha256, bytes, isNew: !wasComplete };
  }
  throw new ControlError("conflict", "Cannot store the artifact: too many concurrent changes", {
    hint: "try again",
  });
}

/** Returns a worker's `artifact` for code that is uploaded to this store. */
export function uploadedArtifact({ app }: Store, sha256: string): Artifact {
  return { sha256, ...(app && { app }) };
}

/** Yields the bytes of the artifact with this `storedName`, without verifying its checksum. */
export async function* readArtifact(store: Reader, name: string): AsyncGenerator<Uint8Array> {
  const { record } = (await findArtifact(store, name)) ?? {};
  if (!record) throw new ArchiveError("it is not in the store");
  if (record.isShared) return yield* readSharedChunks(store, name);
  for (const key of chunkKeys(name, record.bytes)) {
    const [chunk] = (await store.readKeys([key])).entries;
    if (!chunk) throw new ArchiveError(`it is damaged (the key ${key} is missing)`);
    yield chunk.value;
  }
}

/**
 * Returns the steps to add to the transaction that creates a generation with this artifact. Throws
 * a ControlError if the store does not have the whole artifact.
 */
export async function pinArtifact(
  store: Reader,
  artifact: Artifact | undefined,
): Promise<{
  readonly conditions: Condition[];
  readonly changes: Change[];
  readonly isShared?: boolean | undefined;
}> {
  if (artifact === undefined || artifact.url !== undefined || store.pinsArtifacts)
    return { conditions: [], changes: [] };
  const found = await findArtifact(store, storedName(artifact));
  if (!found?.record?.isComplete) {
    const message = `the store has no artifact ${releaseId(artifact)}`;
    throw new ControlError("invalid", `The worker is invalid: artifact.sha256: ${message}`, {
      hint: "upload it with `portal worker deploy` or POST /manage/artifacts, or set artifact.url",
      fields: [{ field: "artifact.sha256", message }],
    });
  }
  const { key, createRevision, value } = found.entry;
  return {
    conditions: [{ key, createRevision }],
    changes: [{ put: key, value }],
    isShared: found.record.isShared,
  };
}

/** Returns the changes that delete an artifact's record and numbered chunks. */
export function artifactDeletion(name: string): Change[] {
  const all = [keys.artifact(name), ...chunkKeys(name, artifactLimits.maxStoredBytes)];
  return all.map((key) => ({ delete: key }));
}

function chunkKeys(name: string, bytes: number): string[] {
  const length = Math.ceil(bytes / artifactChunkBytes);
  return Array.from({ length }, (_, number) => keys.artifactChunk(name, number));
}

async function findArtifact(store: Reader, name: string) {
  const [entry] = (await store.readKeys([keys.artifact(name)])).entries;
  return entry && { entry, record: parseRecord(artifactRecordSchema, entry) };
}

/** Writes the chunks that are missing or differ. Returns false if the record was deleted meanwhile. */
async function writeChunks(
  store: Store,
  name: string,
  archive: Uint8Array,
  conditions: readonly Condition[],
): Promise<boolean> {
  for (const [number, key] of chunkKeys(name, archive.length).entries()) {
    const value = archive.subarray(number * artifactChunkBytes, (number + 1) * artifactChunkBytes);
    const [stored] = (await store.readKeys([key])).entries;
    if (stored && Buffer.compare(stored.value, value) === 0) continue;
    if (!(await store.commit(conditions, [{ put: key, value }])).committed) return false;
  }
  return true;
}

/** A store that exceeds its quota rejects all writes, which would stop the whole scheduler. */
export async function requireSpace(store: Store, bytes: number): Promise<void> {
  const space = await store.readSpace?.();
  if (!space || space.usedBytes + bytes <= space.quotaBytes * (1 - reservedShare)) return;
  const usage = `${describeBytes(space.usedBytes)} of its quota of ${describeBytes(space.quotaBytes)}`;
  throw new ControlError(
    "conflict",
    `Cannot store the artifact: it needs at least ${describeBytes(bytes)}, the store already uses ${usage}, and ${reservedShare * 100}% must stay free`,
    {
      hint: "run `portal worker prune WORKER` to delete a worker's old code, and then the commands that it prints; or raise --quota-backend-bytes; `portal du` shows what fills the store",
    },
  );
}
