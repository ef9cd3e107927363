// Copies an artifact from its URL or from the store into a file, and verifies its checksum. Nothing
// parses the archive before that.

import { createHash } from "node:crypto";
import { Backoff } from "../../../base/async/backoff.ts";
import { PortalError } from "../../../client/index.ts";
import { ArchiveError, tooLarge } from "../../../io/archive/archive-rules.ts";
import type { DiskFile } from "../../../io/disk/disk.ts";
import { DownloadError, download } from "../../../io/net/download.ts";
import { delay } from "../../../io/time/delay.ts";
import { readArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { type Artifact, artifactLimits, storedName } from "../../shared/model/artifact.ts";
import { isAuthError } from "../../shared/store/auth-errors.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";

const downloadTimeouts = { idleTimeoutMs: 30_000, timeoutMs: 600_000 } as const;
const maxDownloadAttempts = 4;
const retryBackoff = { initialMs: 1_000, maxMs: 10_000 } as const;

/**
 * Retries a download a few times, and an unreachable store until `signal` aborts. Rejects with an
 * ArchiveError if the artifact is too large or has another checksum.
 */
export async function fetchArtifact(
  artifact: Artifact,
  file: DiskFile,
  signal: AbortSignal,
  dependencies: StoreDependencies<"readKeys">,
): Promise<void> {
  const backoff = new Backoff(retryBackoff);
  for (let attempt = 1; ; attempt++) {
    signal.throwIfAborted();
    try {
      return await fetchOnce(artifact, file, signal, dependencies);
    } catch (error) {
      const isTransient =
        error instanceof DownloadError
          ? error.isTransient && attempt < maxDownloadAttempts
          : error instanceof PortalError && !isAuthError(error);
      if (!isTransient) throw error;
    }
    await delay(dependencies.clock, backoff.nextDelayMs(), signal);
  }
}

async function fetchOnce(
  { sha256, app, url }: Artifact,
  file: DiskFile,
  signal: AbortSignal,
  { store, clock }: StoreDependencies<"readKeys">,
): Promise<void> {
  // Shared chunks arrive uncompressed.
  const [form, maxBytes] =
    url === undefined
      ? (["unpacked", artifactLimits.maxUnpackedBytes] as const)
      : (["packed", artifactLimits.maxDownloadBytes] as const);
  const chunks =
    url === undefined
      ? readArtifact(store, storedName({ sha256, app }))
      : download(url, { ...downloadTimeouts, signal }, clock);
  const hash = createHash("sha256");
  let bytes = 0;
  await file.truncate(0);
  for await (const chunk of chunks) {
    signal.throwIfAborted();
    if (bytes + chunk.length > maxBytes) throw tooLarge(form, maxBytes);
    hash.update(chunk);
    await file.write(chunk, 0, chunk.length, bytes);
    bytes += chunk.length;
  }
  const actual = hash.digest("hex");
  if (actual !== sha256) {
    throw new ArchiveError(`it is damaged or was replaced (its checksum is ${actual})`);
  }
}
