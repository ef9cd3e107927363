// Corrects one flipped bit in the manifest at a start. A running member rewrites its manifest from
// memory, but a stopped one has no other copy, and none of its tables can be used without it.

import { writeTextFile } from "../../../../io/disk/text-file.ts";
import { readAt, withFile } from "../../../../io/disk/with-file.ts";
import { DatabaseDamagedError } from "../../../storage/errors.ts";
import {
  correctedManifest,
  decodeManifest,
  maxManifestBytes,
} from "../../../storage/lsm/format/manifest.ts";
import type { MemberDependencies } from "../../replica/member-options.ts";

/** Rejects with `error` unless it was caused by such a bit, and the manifest is now sound. */
export async function correctManifest(
  error: unknown,
  path: string,
  { disk, logger, repairStatus }: MemberDependencies,
): Promise<void> {
  if (!(error instanceof DatabaseDamagedError) || error.file !== path) throw error;
  await withFile(disk, path, "read", async (file) => {
    const bytes = correctedManifest(
      await readAt(file, 0, Math.min(await file.size(), maxManifestBytes)),
    );
    decodeManifest(bytes, path);
    return bytes;
  })
    .then((bytes) => writeTextFile(disk, path, bytes, { durable: true }))
    .catch(() => Promise.reject(error));
  repairStatus?.onRepairedAtOnce("database");
  const text = "rewrote a damaged manifest with the help of its checksum; check the disk";
  logger?.named("repair/database").warn(text, { file: path });
}
