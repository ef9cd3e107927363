// The pass of an MVCC compaction over the `versions` table, in key order. For each key, it removes
// the entries older than the version that was current at the compaction's revision. It removes that
// version too if it is a tombstone.
//
// Invariant: all rows with the same row name change in one commit. Removing a tombstone before the
// put that precedes it would resurrect that put.

import type { Reader } from "../state/reader.ts";
import { isFolded } from "../tables/folded-keys.ts";
import { byRevision } from "../tables/garbage-list.ts";
import { RowArena } from "../tables/row-codec.ts";
import type { KeyVersion, VersionRows, VersionSection } from "../tables/versions-table.ts";
import type { RemovalBatcher, Work } from "./removal-batcher.ts";

/** Each step seeks in every sorted run, which costs as much as reading dozens of rows. */
const rowsPerStep = 128;

export function* dropVersions(reader: Reader, revision: number, removal: RemovalBatcher): Work {
  const arena = new RowArena();
  let lastName = "";
  for (let start: Buffer | undefined = Buffer.alloc(0); start; ) {
    const page: VersionRows = reader.versions.rowsUpTo(revision, start, rowsPerStep);
    for (const [at, { key, name, sections, bytes }] of page.rows.entries()) {
      if (removal.isFull && name !== lastName) yield removal.take();
      lastName = name;
      // The key's next row starts at or before `revision`, so it supersedes this one.
      if (page.rows[at + 1]?.name === name && !isFolded(name)) {
        removal.batch.delete("versions", key, bytes);
        continue;
      }
      if (removal.charge(1, 0)) yield;
      const kept: VersionSection[] = [];
      let isChanged = false;
      for (const section of sections) {
        const dead = countDead(reader, section, revision);
        isChanged ||= dead > 0;
        if (dead < section.versions.length) {
          kept.push({ key: section.key, versions: section.versions.slice(dead) });
        }
        // Yield after each folded key, because looking one up decodes every key that shares its
        // row.
        if (sections.length > 1) yield;
      }
      if (!isChanged) continue;
      // A row's key contains the revision of its first entry, so the remaining entries may need a
      // different key.
      removal.batch.delete("versions", key, bytes);
      if (kept.length > 0) reader.versions.add(removal.batch, arena, name, kept);
    }
    start = page.next;
    if (start) yield;
  }
}

/** Returns how many of the section's oldest versions a compaction at `revision` removes. */
function countDead(reader: Reader, { key, versions }: VersionSection, revision: number): number {
  const at = versions.findLastIndex(({ main }) => main <= revision);
  if (at < 0) return 0;
  const last = versions[at] as KeyVersion;
  if (last.isTombstone) return at + 1;
  if (at < versions.length - 1) return at;
  const current = reader.metaAt(key, revision);
  return current && byRevision(current, last) === 0 ? at : at + 1;
}
