// Finds the files of a repository whose contents have changed, and takes them out of it. restic
// uploads their data again only once they are gone.
//
// restic names each file after its SHA-256, which decides whether it is corrupt. The output of a
// check only suggests the files to read, by mentioning their ids in any form.
//
// No bytes are destroyed. Each file moves to damaged/ in the location, which restic ignores. restic
// 0.17 and later also salvage the intact data in a pack. Older versions cannot remove a pack at all,
// so this file works on the location directly.

import { createHash } from "node:crypto";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { type ProgramResult, runProgram } from "../../io/process/run-program.ts";
import { isS3Url, parseS3Url } from "../backup/s3/s3-url.ts";
import type { Repository, RepositoryOptions, Writer } from "./repository.ts";
import { temporaryFolder } from "./server-files.ts";

interface Location extends AsyncDisposable {
  /** Returns undefined if the file does not exist. */
  read(path: string): Promise<Buffer | undefined>;
  write(path: string, bytes: Buffer): Promise<unknown>;
  remove(path: string): Promise<void>;
}

/** restic limits packs to 128 MiB, and exceeds that by at most one blob. */
const maxFileBytes = 2 ** 28;

/** Returns the paths, in the repository, of the corrupt packs and snapshots that a check mentions. */
export async function findCorruptFiles(
  { restic }: Repository,
  { output, errors }: ProgramResult,
): Promise<string[]> {
  const ids = `${output}\n${errors}`.match(/\b[0-9a-f]{8,64}\b/g) ?? [];
  const mentioned = new Set(ids.map((id) => id.slice(0, 8)));
  const suspects = [
    ...(await restic.listIds("packs")).map((id) => `data/${id.slice(0, 2)}/${id}`),
    ...(await restic.listIds("snapshots")).map((id) => `snapshots/${id}`),
  ].filter((path) => mentioned.has(basename(path).slice(0, 8)));
  await using location = await openLocation(restic.options);
  const corrupt: string[] = [];
  for (const path of suspects) {
    const bytes = await location.read(path);
    const digest = bytes && createHash("sha256").update(bytes).digest("hex");
    if (digest && digest !== basename(path)) corrupt.push(path);
  }
  return corrupt;
}

/** The caller must rebuild the index afterwards. */
export async function removeCorruptFiles(
  repository: Repository,
  paths: readonly string[],
  writer: Writer,
): Promise<void> {
  const { restic } = repository;
  await using location = await openLocation(restic.options);
  for (const path of paths) {
    const bytes = await location.read(path);
    if (!bytes) continue;
    const id = basename(path);
    await location.write(`damaged/${id}`, bytes);
    if (path.startsWith("data/") && (await restic.isAtLeast("0.17"))) {
      // restic writes another copy of the pack into its working directory.
      const cwd = join(restic.options.cacheFolder, "salvage");
      await using _ = await temporaryFolder(cwd);
      const run: typeof runProgram = (command, options) => runProgram(command, { ...options, cwd });
      await repository.write(["repair", "packs", id], writer, run);
    } else await location.remove(path);
    writer.warn(`moved the corrupt file ${path} to ${restic.options.location}/damaged/${id}`);
    if (path.startsWith("snapshots/")) writer.warn(`the backup ${id.slice(0, 8)} is lost with it`);
  }
}

async function openLocation({ location, variables }: RepositoryOptions): Promise<Location> {
  if (isS3Url(location)) return openBucket(location, variables);
  return {
    read: (path) =>
      readFile(join(location, path)).catch((error) => {
        if (error.code !== "ENOENT") throw error;
        return undefined;
      }),
    async write(path, bytes) {
      await mkdir(dirname(join(location, path)), { recursive: true, mode: 0o700 });
      await writeFile(join(location, path), bytes, { mode: 0o600, flush: true });
    },
    remove: (path) => rm(join(location, path), { force: true }),
    async [Symbol.asyncDispose]() {},
  };
}

async function openBucket(url: string, variables: RepositoryOptions["variables"]) {
  const { S3Bucket } = await import("../backup/s3/s3-bucket.ts");
  const { bucket: name, key } = parseS3Url(url);
  const { origin } = new URL(String(variables.RESTIC_REPOSITORY).slice("s3:".length));
  const access = {
    // The SDK chooses the endpoint of the bucket's region at Amazon.
    endpoint: origin === "https://s3.amazonaws.com" ? undefined : new URL(origin),
    region: variables.AWS_DEFAULT_REGION || "us-east-1",
    credentials: {
      accessKeyId: String(variables.AWS_ACCESS_KEY_ID),
      secretAccessKey: String(variables.AWS_SECRET_ACCESS_KEY),
    },
  };
  const bucket = new S3Bucket(name, { access }, new AbortController().signal);
  const keyOf = (path: string) => join(key, path);
  return {
    read: async (path) => (await bucket.read(keyOf(path), 0, maxFileBytes))?.bytes,
    write: (path, bytes) => bucket.put(keyOf(path), bytes, true),
    remove: (path) => bucket.remove(keyOf(path)),
    [Symbol.asyncDispose]: () => bucket.close(),
  } satisfies Location;
}
