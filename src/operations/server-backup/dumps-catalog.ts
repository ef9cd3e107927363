// Finds the dumps in a list of snapshots, and decides which one to load and which ones to keep.
//
// restic stores a stream once it reads end of file, and it also reads that when the writer has
// failed or was killed. A snapshot alone therefore proves nothing, and a dump consists of two:
//
//     contents   the command's output as the file /dump, with the tag dump=KEY
//     receipt    written only after the command and restic have both succeeded, with the tags
//                receipt=KEY, bytes=SIZE and sha256=DIGEST
//
// Invariant: only contents that have a receipt are listed, loaded or counted by retention. Adding a
// tag to the contents would save a snapshot, but `restic tag` needs the exclusive lock, which
// another server's backup or a dead server's lock can withhold for a long time.
//
// Both have the host `dump:WORKER`, which no agent can have as its name, and the tag cluster=ID.
// They lack the tags id=, data= and store, by which all releases select a server's snapshots.

import { OperationError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { chooseSnapshot, clusterOf, isDamaged, type Snapshot, timeOf } from "./repository.ts";

/** The snapshot of a dump's contents, with the facts from its receipt. */
export interface Dump extends Snapshot {
  readonly worker: string;
  readonly bytes: number;
  readonly sha256: string;
  readonly receipt: Snapshot;
}

export const dumpHostPrefix = "dump:";
export const dumpPath = "/dump";

const dayMs = 86_400_000;
const dayOf = (ms: number) => Math.floor(ms / dayMs);
/** Retention keeps the last dump of this many days, weeks and months. 1970 began on a Thursday. */
const periods: readonly [count: number, periodOf: (ms: number) => number | string][] = [
  [14, dayOf],
  [8, (ms) => Math.floor((dayOf(ms) + 3) / 7)],
  [6, (ms) => new Date(ms).toISOString().slice(0, 7)],
];

/** Whether the snapshot belongs to a dump, even to an incomplete one, instead of to a server. */
export function isDumpSnapshot({ hostname }: Snapshot): boolean {
  return hostname.startsWith(dumpHostPrefix);
}

/** Returns the complete dumps of one worker or of all, in the order of `snapshots`. */
export function listDumps(snapshots: readonly Snapshot[], only?: string): Dump[] {
  const parts = snapshots.filter(isDumpSnapshot);
  const receipts = new Map(parts.map((it) => [tagOf(it, "receipt"), it]));
  return parts.flatMap((contents) => {
    const worker = contents.hostname.slice(dumpHostPrefix.length);
    const key = tagOf(contents, "dump");
    const receipt = key && receipts.get(key);
    if (!receipt || worker !== (only ?? worker)) return [];
    const [bytes, sha256 = ""] = [Number(tagOf(receipt, "bytes")), tagOf(receipt, "sha256")];
    return { ...contents, worker, bytes, sha256, receipt };
  });
}

/**
 * Returns the last of a worker's dumps, or the one that `to` selects with an id or a time.
 *
 * Dumps continue after a database was lost, so the last one may be that of its empty replacement.
 * The user must therefore choose if a dump of the 14 days before it is from another cluster, as
 * after `portal setup --restore`, or is more than twice as large.
 */
export function chooseDump(dumps: readonly Dump[], worker: string, to?: string): Dump {
  if (dumps.length === 0)
    throw new OperationError(
      `There is no dump of ${worker}`,
      "only the output of `dump:` in portal.yaml can be loaded. `sudo portal data list` shows all backups",
    );
  // Which cluster has made a dump does not matter to `to`.
  const plain = dumps.map((it) => ({ ...it, tags: isDamaged(it) ? ["damaged"] : [] }));
  const { short_id } = chooseSnapshot(plain, `the database of ${worker}`, to);
  const last = dumps.find((it) => it.short_id === short_id) as Dump;
  if (to !== undefined) return last;
  const own = clusterOf(last);
  const rival = dumps
    .filter((it) => msOf(last) - msOf(it) < 14 * dayMs)
    .findLast((it) => clusterOf(it) !== own || it.bytes > 2 * last.bytes);
  if (!rival) return last;
  const why =
    clusterOf(rival) === own
      ? "it is less than half as large as an earlier one"
      : "the server was restored since an earlier one";
  const choice = (it: Dump) => `--to ${it.short_id} (${timeOf(it)}, ${humanBytes(it.bytes)})`;
  throw new OperationError(
    `The last dump of ${worker} may be that of an empty database: ${why}`,
    `choose the earlier one with ${choice(rival)}, or the last one with ${choice(last)}`,
  );
}

/**
 * Returns the snapshots that retention removes, whichever server wrote them. Each worker keeps the
 * dumps of the two days before its last one, and one for each of `periods`. The last dump before a
 * server was restored stays for six months. Incomplete dumps go after a day, when none is in flight.
 */
export function expiredDumpSnapshots(snapshots: readonly Snapshot[], now: number): Snapshot[] {
  const all = listDumps(snapshots);
  const kept = new Set<Dump>();
  for (const worker of new Set(all.map((it) => it.worker))) {
    const dumps = all.filter((it) => it.worker === worker);
    // Neither a damaged dump nor one from a server whose clock was ahead may displace others.
    const past = dumps.filter((it) => msOf(it) <= now && !isDamaged(it));
    const lastMs = Math.max(0, ...past.slice(-1).map(msOf));
    const lastOfEach = (groupOf: (dump: Dump) => unknown) => [
      ...new Map(past.map((it) => [groupOf(it), it])).values(),
    ];
    const selected = [
      dumps.filter((it) => lastMs - msOf(it) <= 2 * dayMs),
      lastOfEach(clusterOf).filter((it) => lastMs - msOf(it) <= 183 * dayMs),
      ...periods.map(([count, periodOf]) => lastOfEach((it) => periodOf(msOf(it))).slice(-count)),
    ];
    for (const dump of selected.flat()) kept.add(dump);
  }
  const ids = new Set([...kept].flatMap((it) => [it.short_id, it.receipt.short_id]));
  return snapshots.filter(
    (it) => isDumpSnapshot(it) && !ids.has(it.short_id) && now - msOf(it) > dayMs,
  );
}

function msOf({ time }: Snapshot): number {
  return Date.parse(time);
}

function tagOf({ tags }: Snapshot, name: string): string | undefined {
  return tags?.find((tag) => tag.startsWith(`${name}=`))?.slice(name.length + 1);
}
