// Reads which parts of a damaged database are intact, and decides whether its member can rebuild it
// from them and from its peers. It shares no code with the rebuild, and errs on the side of "no".

import { latin1 } from "../../src/base/bytes.ts";
import { soundRows } from "../../src/operations/salvage/damaged-sstable.ts";
import { endless, type Span } from "../../src/operations/salvage/spans.ts";
import { revisionKey } from "../../src/store/mvcc/tables/row-codec.ts";
import { type TableName, tableNames } from "../../src/store/storage/backend.ts";
import { isValidBlock, seedOf } from "../../src/store/storage/lsm/format/block.ts";
import { decodeManifest } from "../../src/store/storage/lsm/format/manifest.ts";
import { RowBlock } from "../../src/store/storage/lsm/format/row-block.ts";
import { allRuns, filesOf, type SSTable } from "../../src/store/storage/lsm/format/version.ts";
import { type Files, manifestPath, memberFolder } from "./read-holdings.ts";

/** A database with which a member can start. */
export interface OpenableDatabase {
  readonly index: number;
  readonly revision: number;
  readonly compactRevision: number;
  /** True if `current` and `versions` have all their rows. */
  readonly hasKeys: boolean;
  /** The parts of `history` that a read may fail on. */
  readonly gaps: readonly Span[];
}

const lazyTables: readonly TableName[] = ["history", "current", "versions"];

/** Returns undefined if a file, or a row that a start needs, is missing. */
export function readOpenable(files: Files): OpenableDatabase | undefined {
  let manifest: ReturnType<typeof decodeManifest>;
  try {
    manifest = decodeManifest(files.get(manifestPath) ?? Buffer.alloc(0), manifestPath);
  } catch {
    return undefined;
  }
  const { id, version } = manifest;
  const bytesOf = (name: string) => files.get(`${memberFolder}/tables/${id}/${name}`) as Buffer;
  if ([...filesOf(allRuns(version))].some(([name, size]) => bytesOf(name)?.length !== size))
    return undefined;
  const meta = new Map<string, Uint8Array | undefined>();
  const chunks: string[] = [];
  const gaps: Span[] = [];
  const damaged = new Set<TableName>();
  for (const table of tableNames) {
    for (const { segments } of version[table].toReversed()) {
      for (const [at, sstable] of segments.entries()) {
        const rows = soundRows(sstable, bytesOf(sstable.file), ({ spans }) => {
          damaged.add(table);
          // A seek between two SSTables of a run enters the later one.
          const before = latin1((segments[at - 1] ?? { lastKey: sstable.firstKey }).lastKey);
          // A member cannot recompute an index block if the blocks before it are damaged too.
          const whole: Span = [latin1(sstable.firstKey), `${latin1(sstable.lastKey)}\0`];
          const lost = hasSoundIndex(sstable, bytesOf(sstable.file)) ? spans.list : [whole];
          for (const [start, end] of table === "history" ? lost : [])
            gaps.push([start === latin1(sstable.firstKey) ? before : start, end]);
        });
        for (const [key, value] of rows) {
          if (table === "meta") meta.set(key, value);
          if (table === "history" && value) chunks.push(key);
        }
      }
    }
  }
  if ([...damaged].some((table) => !lazyTables.includes(table))) return undefined;
  const number = (key: string, absent: number) => {
    const bytes = meta.get(key);
    return bytes ? Number(Buffer.from(bytes).readBigUInt64BE()) : absent;
  };
  chunks.sort();
  return {
    index: number("consistentIndex", 0),
    revision: number("revision", 1),
    compactRevision: number("scheduledCompactRev", -1),
    hasKeys: !damaged.has("current") && !damaged.has("versions"),
    // A read begins at the chunk before its position, and looks at the chunk after it.
    gaps: gaps.map(([start, end]) => [
      chunks.filter((key) => key < start).at(-2) ?? "",
      chunks.filter((key) => key >= end)[1] ?? endless,
    ]),
  };
}

/** Returns true if some peer has a sound copy of each revision that `own` cannot read. */
export function canRebuild(own: OpenableDatabase, peers: readonly OpenableDatabase[]): boolean {
  const endOf = ({ revision }: OpenableDatabase) => latin1(revisionKey(revision + 1, 0));
  const hasCopy = (peer: OpenableDatabase, [start, end]: Span): boolean =>
    peer.hasKeys &&
    peer.compactRevision <= own.compactRevision &&
    (peer.revision >= own.revision || end <= endOf(peer)) &&
    peer.gaps.every(([from, to]) => to <= start || from >= end);
  return own.gaps.every((gap) => own.hasKeys && peers.some((peer) => hasCopy(peer, gap)));
}

function hasSoundIndex({ file, rootOffset, rootBytes, height }: SSTable, bytes: Buffer): boolean {
  const isSound = (offset: number, length: number, level: number): boolean => {
    if (level === 0) return true;
    if (!isValidBlock(bytes, offset, offset + length, seedOf(file), offset)) return false;
    const block = new RowBlock().open(bytes, length, offset);
    return Array.from({ length: block.count }).every((_, row) => {
      block.goTo(row);
      const at = block.valueStart;
      return isSound(bytes.readUInt32BE(at), bytes.readUInt32BE(at + 4), level - 1);
    });
  };
  return isSound(rootOffset, rootBytes, height);
}
