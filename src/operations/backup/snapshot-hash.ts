// Computes etcd's HashKV from a snapshot file, and compares it with the cluster's.
//
// HashKV covers every change after the last compaction, and those earlier puts that are still live
// at the hashed revision. A file can therefore reproduce the hash for its own compaction and for any
// later one, so a compaction that runs during a backup does not prevent the comparison.

import type { Client } from "../../client/client.ts";
import type { KvHash } from "../../client/maintenance.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { MetaRow } from "../../store/member/snapshot/schema.ts";
import { HistoryHasher, omissionRule } from "../../store/mvcc/hash/history-hasher.ts";
import { BackupError, SourceError } from "./backup-errors.ts";
import { forEachChange, readCompactRevision, readFullBackup, withDatabase } from "./full-backup.ts";
import { rowKeyBytes } from "./increment-format.ts";
import { type Answer, askMajority, type Question, type Source, type Verdict } from "./majority.ts";

/** Limit on the memory for the keys that were overwritten or deleted since the file's compaction. */
const maxKeyBytes = 256 * 1024 * 1024;
const keyOverheadBytes = 100;

/**
 * Compares a snapshot that was just read from `source` with the cluster. Resolves to undefined for
 * the only member of a cluster. Rejects with a SourceError if a majority has other data.
 */
export async function checkSnapshot(source: Source, path: string): Promise<Verdict | undefined> {
  const { revision, sizeBytes, memberIds } = await readFullBackup(systemDisk, path, {
    verify: false,
  });
  if (memberIds.length <= 1) return undefined;
  const expected = (compacted: number) => hashSnapshot(systemDisk, path, compacted);
  const verdict = await compareHistory(source, { revision, sizeBytes, expected });
  if (verdict.kind === "undecided" && verdict.hasQuorum) {
    // The revision has probably been compacted. The member's present hash cannot confirm the file,
    // but it can show that this member is the wrong one to read from.
    const own = await source.client.maintenance.hashKv().catch(() => undefined);
    const question = own && { own, revision: revisionOf(own), sizeBytes };
    const ownHash = async (compacted: number) =>
      compacted === own?.compactRevision ? own.hash : Promise.reject(new Error("compacted"));
    if (question) refuseOutvoted(await compareHistory(source, { ...question, expected: ownHash }));
  }
  return refuseOutvoted(verdict);
}

export function refuseOutvoted(verdict: Verdict): Verdict {
  if (verdict.kind !== "outvoted") return verdict;
  throw new SourceError(
    "refused the member's data, because it differs from the majority's",
    `it still serves that data to clients, so restart it with --feature-gates=InitialCorruptCheck=true, which repairs it, or replace it; the majority is at ${verdict.urls.join(", ")}`,
    verdict.urls,
  );
}

/** Compares the voters' HashKV at a revision with the expected one. */
export function compareHistory(source: Source, question: Omit<Question, "ask">): Promise<Verdict> {
  const { revision } = question;
  const ask = async ({ maintenance }: Client, current: number): Promise<Answer> => {
    // For the revision of a compaction, a member returns a cached hash of history that it has
    // removed since. Revision 0 avoids that cache.
    const latest = current === revision && (await maintenance.hashKv(0, { timeoutMs: 0 }));
    if (latest && revisionOf(latest) === revision) return latest;
    return maintenance.hashKv(revision, { timeoutMs: 0 });
  };
  return askMajority(source, { ...question, ask });
}

/** etcd 3.5 reports the hashed revision only in the header. */
function revisionOf({ hashRevision, header }: KvHash): number {
  return hashRevision || header.revision;
}

interface KeyChange {
  readonly key: string;
  readonly main: number;
  readonly isTombstone: boolean;
}

/** Resolves to HashKV at the file's revision, on a member that has compacted up to `compacted`. */
export function hashSnapshot(disk: Disk, path: string, compacted: number): Promise<number> {
  return withDatabase(disk, path, async (file) => {
    if (Math.max(compacted, 0) < (await readCompactRevision(file)))
      throw new BackupError("the backup lacks the history that the members have hashed");
    // A finished compaction leaves one version of each key, so only later changes replace any.
    const finished = await readCompactRevision(file, [MetaRow.finishedCompaction]);
    const replacedAt = new Map<string, number>();
    let keyBytes = 0;
    if (compacted > 0) {
      await forEachChange(file, finished, ({ key, kv, at }) => {
        if (kv.version === 1 || key === "") return;
        if (!replacedAt.has(key)) keyBytes += key.length + keyOverheadBytes;
        if (keyBytes > maxKeyBytes) throw new BackupError("too many keys have changed");
        replacedAt.set(key, at.main);
      });
    }
    const isReplaced = ({ key, main }: KeyChange) => main < (replacedAt.get(key) ?? 0);
    const omits = omissionRule(compacted, isReplaced);
    const hasher = new HistoryHasher();
    let isExact = compacted <= 0;
    await forEachChange(file, 0, ({ key, at: { main, sub, isTombstone }, row }) => {
      const change = { key, main, isTombstone };
      isExact ||= !isTombstone && !isReplaced(change) && key !== "";
      const keyValueStart = rowKeyBytes + (isTombstone ? 1 : 0);
      if (!omits(change)) hasher.add(main, sub, isTombstone, row, keyValueStart, row.length);
    });
    // Without a live key, etcd also hashes whatever its compaction has yet to remove.
    if (!isExact) throw new BackupError("a compacted store without keys has no stable hash");
    return hasher.finish();
  });
}
