// A compaction's pass over the table of earlier versions, in key order: of each key, what came before the version that
// stood at the compaction's revision goes, and that one too when it is a tombstone.
// Invariant: all rows of a name change in one commit. A tombstone that went first would bring a put back to life.

import type { Reader } from "../reader.ts";
import { RowArena } from "../tables/row-codec.ts";
import type { Version, VersionRows, VersionSection } from "../tables/versions-table.ts";
import { byRevision } from "./garbage-list.ts";
import { maxDropsPerStep, type Removal, type Work } from "./removal-batcher.ts";

export function* dropVersions(reader: Reader, revision: number, removal: Removal): Work {
  const arena = new RowArena();
  let lastName = "";
  for (let start: Buffer | undefined = Buffer.alloc(0); start; ) {
    const page: VersionRows = reader.versions.rowsUpTo(revision, start, maxDropsPerStep);
    for (const { key, name, sections, bytes } of page.rows) {
      if (removal.isFull && name !== lastName) yield removal.take();
      lastName = name;
      const kept: VersionSection[] = [];
      let isChanged = false;
      for (const section of sections) {
        const dead = countDead(reader, section, revision);
        isChanged ||= dead > 0;
        if (dead < section.versions.length) {
          kept.push({ key: section.key, versions: section.versions.slice(dead) });
        }
        // To look a folded key up is to read all that share its row.
        if (sections.length > 1) yield;
      }
      if (!isChanged) continue;
      // A row is named by its first entry; what is left may have another.
      removal.batch.delete("versions", key, bytes);
      if (kept.length > 0) reader.versions.add(removal.batch, arena, name, kept);
    }
    start = page.next;
    if (start) yield;
  }
}

/** From the front. */
function countDead(reader: Reader, { key, versions }: VersionSection, revision: number): number {
  const at = versions.findLastIndex(({ main }) => main <= revision);
  if (at < 0) return 0;
  const last = versions[at] as Version;
  if (last.isTombstone) return at + 1;
  if (at < versions.length - 1) return at;
  const standing = reader.metaAt(key, revision);
  return standing && byRevision(standing, last) === 0 ? at : at + 1;
}
