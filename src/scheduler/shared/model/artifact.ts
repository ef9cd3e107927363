// An artifact is a tar archive of a worker's code, identified by its SHA-256 checksum. It is either
// downloaded from a URL or kept in the store. This file has its schemas and limits.

import { z } from "zod";
import { nameSchema } from "./names.ts";

const mebibyte = 1024 * 1024;

export const artifactLimits = {
  /** Maximum packed size of an archive that is stored whole. */
  maxStoredBytes: 64 * mebibyte,
  /** Maximum packed size of a directory, which is stored as shared chunks. */
  maxDirectoryBytes: 512 * mebibyte,
  /** Maximum packed size of an artifact at a URL. */
  maxDownloadBytes: 1024 * mebibyte,
  maxUnpackedBytes: 2048 * mebibyte,
  maxEntries: 200_000,
  /** A worker's oldest generations are dropped when their stored artifacts exceed this size. */
  maxHistoryBytes: 256 * mebibyte,
} as const;

/**
 * A chunk fits into a request of 1 MiB, and all chunks of the largest artifact can be deleted in
 * one transaction.
 */
export const artifactChunkBytes = 768 * 1024;

/** An agent that can read shared chunks lists this among its features. */
export const sharedChunksFeature = "sharedChunks";

export const gitCommitSchema = z.object({
  id: z.string().regex(/^[0-9a-f]{40,64}$/),
  /** Whether the checkout had uncommitted changes. */
  isModified: z.boolean(),
});

export const artifactSchema = z.strictObject({
  sha256: z
    .string()
    .regex(/^[0-9a-fA-F]{64}$/, "must be a SHA-256 checksum of 64 hexadecimal digits")
    .toLowerCase()
    .describe("The archive's checksum, as 64 hexadecimal digits."),
  app: nameSchema
    .optional()
    .describe(
      "The app whose deploy token uploaded the code, which is stored apart from other code. A deploy sets it.",
    ),
  url: z
    .string()
    .max(4096)
    .refine(isPlainHttpUrl, "must be an http or https URL without a user name or password")
    .optional()
    .describe(
      "An HTTP or HTTPS URL without credentials, from which agents download the archive. Without it, they read the store.",
    ),
});

/** The part of a worker file that names local code. The command line replaces it with a checksum. */
export const localArtifactSchema = z.object({
  artifact: z.strictObject({
    path: z
      .string()
      .min(1)
      .describe(
        "A local directory or archive, relative to the worker file. `portal worker apply` uploads it, so it takes the place of `sha256`.",
      ),
    exclude: z
      .array(z.string().min(1).max(1024))
      .max(1000)
      .default([])
      .describe("Patterns of files in the directory at `path` that are not uploaded."),
  }),
});

/** Describes an artifact in the store. It exists before the first chunk, and until the last is gone. */
export const artifactRecordSchema = z.object({
  bytes: z.number().int().min(1).max(artifactLimits.maxDirectoryBytes),
  /** Whether the artifact is a manifest of shared chunks instead of a whole archive. */
  isShared: z.boolean().optional(),
  /** False until all chunks have been written. */
  isComplete: z.boolean(),
});

export type GitCommit = z.output<typeof gitCommitSchema>;
export type Artifact = z.output<typeof artifactSchema>;
export type ArtifactRecord = z.output<typeof artifactRecordSchema>;

/** Returns the short form of the checksum, by which messages and tables name a release. */
export function releaseId({ sha256 }: Pick<Artifact, "sha256">): string {
  return sha256.slice(0, 12);
}

/** Returns the name that an artifact has in the store's keys. */
export function storedName({ sha256, app }: Pick<Artifact, "sha256" | "app">): string {
  return namespaceOf(app) + sha256;
}

export function namespaceOf(app: string | undefined): string {
  return app === undefined ? "" : `${app}/`;
}

function isPlainHttpUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { protocol, username, password } = new URL(text);
  return /^https?:$/.test(protocol) && username + password === "";
}
