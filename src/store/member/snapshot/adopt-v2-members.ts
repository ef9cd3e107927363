// Corrects the members of a database that was imported from etcd 3.4 or 3.5. Those versions trust the
// v2 store in the newest .snap file and the log after it, and only copy changes to the database.
//
// The copy is wrong after `etcdctl snapshot restore` of 3.4 or earlier, which Debian and Ubuntu still
// ship. That command leaves the old cluster's members and term in the database, and etcd never removes
// those members. A member that believed them would wait for a quorum that does not exist.

import { join } from "node:path";
import { latin1Bytes } from "../../../base/bytes.ts";
import { updateCrc32c } from "../../../base/encoding/crc32c.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readSmallFile } from "../../../io/disk/text-file.ts";
import { ConfChange, Snapshot, SnapshotFile } from "../../../wire/generated/raft.ts";
import { readMetadata } from "../../mvcc/tables/meta-table.ts";
import { EntryType } from "../../raft/types.ts";
import { type Backend, WriteBatch } from "../../storage/backend.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { readLogAfter } from "../log/log-reach.ts";
import { confStateOf, encodeConfState } from "../membership/conf-state.ts";
import { Membership } from "../membership/membership.ts";
import { decodeV2Store } from "../membership/v2-store.ts";

/** Changes nothing if the .snap file or the log after it is missing or unreadable. */
export async function adoptV2Members(
  backend: Backend,
  { disk, snapFolder, logFolder }: { disk: Disk; snapFolder: string; logFolder: string },
): Promise<void> {
  const applied = readMetadata(backend).consistentIndex;
  const snap = await readSnapFile(disk, snapFolder).catch(() => undefined);
  if (!snap?.members.length || snap.index > applied) return;
  const stored = new Membership(backend.get("meta", latin1Bytes(MetaKey.members)));
  // Only a restore writes a snapshot in term 1.
  const isJustRestored = snap.term === 1 && snap.index === applied;
  const hasStrangers = stored.list().some(({ ID }) => !snap.members.some((one) => one.ID === ID));
  if (!isJustRestored && (!hasStrangers || stored.clusterVersion >= "3.6")) return;
  const log = await readLogAfter(disk, logFolder, snap.index);
  if (log === undefined) return;
  // The database lists every learner that etcd has accepted.
  const maxLearners = Math.max(1, stored.list().length - stored.voters().length);
  const actual = new Membership(undefined, { maxLearners });
  actual.restore(snap);
  for (const { index, type, data } of log.entries)
    if (index <= applied && type === EntryType.confChange)
      actual.applyConfChange(ConfChange.decode(data));
  for (const { ID, name, clientURLs } of isJustRestored ? [] : stored.list())
    actual.setAttributes(ID, name, clientURLs);
  actual.setClusterVersion(stored.clusterVersion);
  actual.setDowngrade(stored.downgrade);
  const batch = new WriteBatch();
  batch.put("meta", latin1Bytes(MetaKey.members), actual.encode());
  batch.put("meta", latin1Bytes(MetaKey.confState), encodeConfState(confStateOf(actual.list())));
  if (isJustRestored) batch.put("meta", latin1Bytes(MetaKey.term), Buffer.from("1"));
  await backend.commit(batch);
}

/** Reads the newest .snap file. Rejects if there is none or it is malformed. */
async function readSnapFile(disk: Disk, folder: string) {
  const name = (await disk.list(folder)).findLast((one) => one.endsWith(".snap")) ?? "";
  const bytes = (await readSmallFile(disk, join(folder, name))) ?? Buffer.alloc(0);
  const { crc, data: encoded = bytes } = SnapshotFile.decode(bytes);
  if (crc !== updateCrc32c(0, encoded, 0, encoded.length)) throw new Error("wrong checksum");
  const { data = bytes, metadata } = Snapshot.decode(encoded);
  return { index: metadata?.index ?? 0, term: metadata?.term, ...decodeV2Store(data) };
}
