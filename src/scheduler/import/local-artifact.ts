// Turns a directory or archive on this machine into an artifact, for `portal worker deploy` and for
// `artifact.path` in a worker file.

import { createHash } from "node:crypto";
import { readFile, stat } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { isRecord } from "../../base/encoding/try-parse-json.ts";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { ArchiveError, tooLarge } from "../../io/archive/archive-rules.ts";
import { type StoredArtifact, storeArtifact } from "../artifacts/stored-artifacts.ts";
import { check } from "../control/check.ts";
import { artifactLimits, localArtifactSchema } from "../model/artifact.ts";
import type { Store } from "../store/store.ts";

export interface LocalArtifact {
  readonly sha256: string;
  upload(store: Store): Promise<StoredArtifact>;
}

const alwaysExcluded = [".git"];

/** Packs a directory, or reads an archive. Throws an OperationError that names the cause. */
export async function readLocalArtifact(
  path: string,
  exclude: readonly string[],
): Promise<LocalArtifact> {
  const { maxStoredBytes: maxPackedBytes } = artifactLimits;
  const refusal = (why: string, hint?: string) =>
    new OperationError(`cannot deploy ${path}: ${why}`, hint);
  let archive: Buffer;
  try {
    const stats = await stat(path);
    if (stats.isDirectory()) {
      const { packDirectory } = await import("../../io/archive/pack-directory.ts");
      const limits = { ...artifactLimits, maxPackedBytes };
      archive = await packDirectory(path, { ...limits, exclude: [...alwaysExcluded, ...exclude] });
    } else {
      if (!stats.isFile()) throw new Error("it is neither a directory nor an archive");
      if (exclude.length > 0) throw new Error("files can be excluded only from a directory");
      if (stats.size > maxPackedBytes) throw tooLarge("packed", maxPackedBytes);
      archive = await readFile(path);
    }
  } catch (error) {
    if (error instanceof ArchiveError) {
      const hint = `omit files with --exclude or artifact.exclude, and copy in what links point to; an archive at a URL may have up to ${artifactLimits.maxDownloadBytes / 2 ** 30} GiB`;
      throw refusal(error.message, hint);
    }
    const { code, path: failedPath } = error as NodeJS.ErrnoException;
    const isMissing = code === "ENOENT" && failedPath === path;
    throw refusal(isMissing ? "there is no such directory or file" : errorText(error));
  }
  return {
    sha256: createHash("sha256").update(archive).digest("hex"),
    upload: (store) =>
      storeArtifact(store, archive).catch((error) => {
        throw error instanceof ArchiveError ? refusal(error.message) : error;
      }),
  };
}

/**
 * Replaces each `artifact.path` in the workers of `file` with a checksum. A path is relative to the
 * file. The caller uploads the returned artifacts once it has validated the workers.
 */
export async function resolveArtifactPaths(
  workers: readonly unknown[],
  file: string,
): Promise<{ readonly requests: unknown[]; readonly artifacts: LocalArtifact[] }> {
  const artifacts = new Map<string, LocalArtifact>();
  const requests: unknown[] = [];
  for (const worker of workers) {
    if (!isRecord(worker) || !isRecord(worker.artifact) || !("path" in worker.artifact)) {
      requests.push(worker);
      continue;
    }
    const { path, exclude } = check(localArtifactSchema, worker, "The worker").artifact;
    const absolute = resolve(dirname(file), path);
    const key = JSON.stringify([absolute, exclude]);
    const artifact = artifacts.get(key) ?? (await readLocalArtifact(absolute, exclude));
    artifacts.set(key, artifact);
    requests.push({ ...worker, artifact: { sha256: artifact.sha256 } });
  }
  return { requests, artifacts: [...artifacts.values()] };
}
