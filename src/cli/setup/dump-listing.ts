// Formats the dumps for `portal data list`.

import { humanBytes } from "../../base/text/human-bytes.ts";
import { listDumps } from "../../operations/server-backup/dumps-catalog.ts";
import { isDamaged, type Snapshot, timeOf } from "../../operations/server-backup/repository.ts";

/** Returns the complete dumps of one app or of all, for JSON and as rows. A dump has no server. */
export function dumpListing(snapshots: readonly Snapshot[], app: string | undefined) {
  const dumps = listDumps(snapshots, app).map((it) => ({
    ...{ id: it.short_id, time: timeOf(it), app: it.worker },
    ...{ bytes: it.bytes, isDamaged: isDamaged(it) },
  }));
  const dumpRows = dumps.map(({ id, time, app, bytes, isDamaged }) => {
    return [id, time, "-", `dump of ${app} (${isDamaged ? "damaged" : humanBytes(bytes)})`];
  });
  return { dumps, dumpRows };
}
