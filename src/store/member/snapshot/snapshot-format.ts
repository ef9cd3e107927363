// Detects the format of a file that the user passed as a snapshot. All commands that take a
// snapshot use this, so they report the same mistakes with the same messages.

import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import { isArchive } from "../../storage/lsm/archive.ts";
import { isPlaceholder } from "./db-placeholder.ts";
import type { SnapshotFormat } from "./snapshot-files.ts";

/**
 * Returns the format of the file at `path`. Rejects with INVALID_ARGUMENT for the two files of a
 * data directory that are called `db` but hold no data. Anything unrecognized counts as etcd's
 * format, whose reader then reports what is wrong with it.
 */
export async function snapshotFormatOf(disk: Disk, path: string): Promise<SnapshotFormat> {
  if (await isArchive(disk, path)) return "archive";
  if (await isPlaceholder(disk, path).catch(() => false)) {
    throw notASnapshot(path, "the placeholder file (member/snap/db)");
  }
  if (await isManifest(disk, path)) throw notASnapshot(path, "the manifest (member/db)");
  return "etcd";
}

async function isManifest(disk: Disk, path: string): Promise<boolean> {
  const head = await withFile(disk, path, "read", (file) => readAt(file, 0, 32)).catch(() => "");
  return /^Portal database \d+\n/.test(String(head));
}

function notASnapshot(path: string, what: string): StatusError {
  return new StatusError(
    Status.INVALID_ARGUMENT,
    `${path} is not a snapshot: it is ${what} of a Portal member and holds no data. Pass the stopped member's whole data directory to \`portal snapshot restore\`, \`status\` or \`verify\`. Make backups with \`portal snapshot save\`, not by copying this file.`,
  );
}
