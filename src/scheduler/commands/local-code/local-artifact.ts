// Turns a directory or archive on this machine into an artifact, for `portal worker deploy` and for
// `artifact.path` in a worker file.

import { createHash } from "node:crypto";
import { readFile, stat } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import { errorText } from "../../../base/error-text.ts";
import { OperationError } from "../../../base/operation-error.ts";
import { ArchiveError, quote, tooLarge } from "../../../io/archive/archive-rules.ts";
import { readChunkSizes, splitArchive } from "../../shared/artifacts/shared-chunks.ts";
import {
  type StoredArtifact,
  storeArtifact,
  storeSplitArchive,
  uploadedArtifact,
} from "../../shared/artifacts/stored-artifacts.ts";
import type { CodeSource } from "../../shared/changes/code-source.ts";
import {
  artifactLimits,
  localArtifactSchema,
  sharedChunksFeature,
} from "../../shared/model/artifact.ts";
import { check } from "../../shared/model/check.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { agentRecordSchema } from "../../shared/model/records.ts";
import { parseRecord } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import { findSecretFiles, isIgnoredSecret, readCommit } from "./checkout.ts";

export interface LocalArtifact {
  readonly sha256: string;
  /** Only a directory has a source. */
  readonly source?: CodeSource;
  upload(): Promise<StoredArtifact>;
}

export interface LocalArtifactOptions {
  readonly exclude: readonly string[];
  /** The exclusions of earlier deploys. They do not apply to an archive. */
  readonly remembered?: readonly string[];
  readonly rebuildId?: CodeSource["rebuildId"];
}

export interface LocalArtifactDependencies {
  readonly store: Store;
  /** Whether to leave out the files that are very likely secret, instead of warning about them. */
  readonly omitsSecretFiles?: boolean | undefined;
  /** Shows a notice or warning to the user. */
  readonly note: (line: string) => void;
}

/** Next.js keeps rewriting its compiler's cache and development output, which a site does not need. */
const alwaysExcluded = [
  ".git",
  "**/.next/cache/webpack",
  "**/.next/cache/turbopack",
  "**/.next/dev",
];
const maxNamedFiles = 10;

/** Packs a directory, or reads an archive. Throws an OperationError that names the cause. */
export async function readLocalArtifact(
  path: string,
  options: LocalArtifactOptions,
  dependencies: LocalArtifactDependencies,
): Promise<LocalArtifact> {
  const { maxStoredBytes } = artifactLimits;
  const refusal = (why: string, hint?: string) =>
    new OperationError(`cannot deploy ${path}: ${why}`, hint);
  const oldAgent = await findOldAgent(dependencies.store);
  let local: LocalArtifact;
  try {
    const stats = await stat(path);
    if (stats.isDirectory()) {
      local = await readDirectory(path, options, oldAgent, dependencies);
    } else {
      if (!stats.isFile()) throw new Error("it is neither a directory nor an archive");
      if (options.exclude.length > 0)
        throw new Error("files can be excluded only from a directory");
      if (stats.size > maxStoredBytes) throw tooLarge("packed", maxStoredBytes);
      local = wholeArchive(await readFile(path), dependencies.store);
    }
  } catch (error) {
    if (error instanceof ArchiveError) {
      const hint = `omit files with \`exclude\` in portal.yaml, --exclude or artifact.exclude, and copy in what links point to; an archive at a URL may have up to ${artifactLimits.maxDownloadBytes / 2 ** 30} GiB`;
      throw refusal(error.message, hint);
    }
    const { code, path: failedPath } = error as NodeJS.ErrnoException;
    const isMissing = code === "ENOENT" && failedPath === path;
    throw refusal(isMissing ? "there is no such directory or file" : errorText(error));
  }
  return {
    ...local,
    upload: () =>
      local.upload().catch((error) => {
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
  dependencies: LocalArtifactDependencies,
): Promise<{
  readonly requests: unknown[];
  readonly artifacts: LocalArtifact[];
  readonly sources: ReadonlyMap<string, CodeSource | undefined>;
}> {
  const sources = new Map<string, CodeSource | undefined>();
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
    const artifact =
      artifacts.get(key) ?? (await readLocalArtifact(absolute, { exclude }, dependencies));
    sources.set(String(worker.name), artifact.source);
    artifacts.set(key, artifact);
    requests.push({ ...worker, artifact: uploadedArtifact(dependencies.store, artifact.sha256) });
  }
  return { requests, artifacts: [...artifacts.values()], sources };
}

async function readDirectory(
  path: string,
  options: LocalArtifactOptions,
  oldAgent: string | undefined,
  { store, note, omitsSecretFiles }: LocalArtifactDependencies,
): Promise<LocalArtifact> {
  const { packDirectory, tarDirectory } = await import("../../../io/archive/pack-directory.ts");
  const { remembered = [], rebuildId } = options;
  const exclude = [...new Set([...remembered, ...options.exclude])];
  const implied = remembered.filter((pattern) => !options.exclude.includes(pattern));
  if (implied.length > 0) note(`Still excluding ${listOf(implied)} (undo with --drop-exclude).`);
  const files: string[] = [];
  const omitted: string[] = [];
  const omitsFile = async (file: string) =>
    (await isIgnoredSecret(path, file)) && omitted.push(file) > 0;
  const packing = {
    ...(omitsSecretFiles && { omitsFile }),
    ...artifactLimits,
    maxPackedBytes: artifactLimits.maxStoredBytes,
    exclude: [...alwaysExcluded, ...exclude],
    comment: rebuildId,
    onFile: (file: string) => files.push(file),
  };
  let local: LocalArtifact;
  if (oldAgent === undefined) {
    const split = await splitArchive(tarDirectory(path, packing), await readChunkSizes(store));
    local = { sha256: split.sha256, upload: () => storeSplitArchive(store, split) };
  } else {
    note(`The agent ${oldAgent} runs an earlier Portal, so unchanged files are uploaded too.`);
    local = wholeArchive(await packDirectory(path, packing), store);
  }
  const [commit, secrets] = await Promise.all([readCommit(path), findSecretFiles(path, files)]);
  if (omitted.length > 0) {
    note(
      `Left out files that look secret: ${listOf(omitted)}. Pass variables with \`portal secrets import\` or --secret-file, or commit a file to Git if it is not secret.`,
    );
  }
  if (secrets.length > 0) {
    note(
      `Warning: the upload includes files that look secret: ${listOf(secrets)}. Anyone who can read the stored code can read them. Omit them with --exclude or artifact.exclude, and use the worker's \`secrets\` instead.`,
    );
  }
  return { ...local, source: { exclude, commit, rebuildId } };
}

function wholeArchive(archive: Buffer, store: Store): LocalArtifact {
  const sha256 = createHash("sha256").update(archive).digest("hex");
  return { sha256, upload: () => storeArtifact(store, archive) };
}

/** Returns the name of an agent that is given artifacts but cannot read shared chunks. */
async function findOldAgent(store: Store): Promise<string | undefined> {
  const { entries } = await store.read([prefixes.agents]);
  const schema = agentRecordSchema.pick({ features: true });
  const old = entries.find((entry) => {
    const features = parseRecord(schema, entry)?.features ?? [];
    return features.includes("artifact") && !features.includes(sharedChunksFeature);
  });
  return old?.key.slice(prefixes.agents.length);
}

function listOf(names: readonly string[]): string {
  const more = names.length > maxNamedFiles ? ` and ${names.length - maxNamedFiles} more` : "";
  return names.slice(0, maxNamedFiles).map(quote).join(", ") + more;
}
