// The versions that one commit of a compaction takes out, and the batch that does it. What it keeps until then is mostly
// numbers: an object for each version would make the collector's pauses the longest waits of a compaction.

import { copyRange } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import { type Backend, WriteBatch } from "../storage/backend.ts";
import { rowNameOf } from "./folded-keys.ts";
import { ChunkReader, chunkBytesMax } from "./history-chunk.ts";
import { isWorthPacking, packChunk, unpackChunk } from "./packed-chunk.ts";
import { type Location, RowArena, revisionKey } from "./row-codec.ts";
import { type RevisionBound, VersionsTable } from "./versions-table.ts";

/** Bounds of one step, well under a millisecond each. */
export const chunksPerStep = 16;
export const bytesPerStep = 256 * 1024;
const trimsPerStep = 16;

interface ChunkGarbage extends RevisionBound {
  /** Main revision and sub-revision of each change that goes, in no order. */
  readonly revisions: number[];
}

export class Garbage {
  readonly batch = new WriteBatch();
  count = 0;
  readonly #backend: Backend;
  readonly #versions: VersionsTable;
  readonly #plain = Buffer.allocUnsafe(chunkBytesMax);
  readonly #chunks = new Map<string, ChunkGarbage>();
  /** Keys whose rows of versions have to be searched, by row name. */
  readonly #names = new Map<string, Map<string, RevisionBound>>();

  constructor(backend: Backend) {
    this.#backend = backend;
    this.#versions = new VersionsTable(backend);
  }

  get chunks(): number {
    return this.#chunks.size;
  }

  /** Notes a version of `key` that goes; all its versions before (main, sub) are known to be gone then. */
  add(key: string, location: Location, main: number, sub: number): void {
    this.count++;
    const id = `${location.chunkMain}/${location.chunkSub}`;
    const chunk = this.#chunks.get(id) ?? {
      main: location.chunkMain,
      sub: location.chunkSub,
      revisions: [] as number[],
    };
    if (chunk.revisions.push(location.main, location.sub) === 2) this.#chunks.set(id, chunk);
    const name = rowNameOf(key);
    const bounds = this.#names.get(name);
    if (bounds) bounds.set(key, { main, sub });
    else if (!this.#versions.dropAlone(this.batch, name, location)) {
      this.#names.set(name, new Map([[key, { main, sub }]]));
    }
  }

  /** Completes the batch. Nothing may be added from now on. */
  *drop(): Steps {
    let [done, bytes] = [0, 0];
    for (const chunk of this.#chunks.values()) {
      bytes += this.#rewrite(chunk);
      if (++done < chunksPerStep && bytes < bytesPerStep) continue;
      [done, bytes] = [0, 0];
      yield;
    }
    const arena = new RowArena();
    for (const [name, bounds] of this.#names) {
      this.#versions.trim(this.batch, arena, name, bounds);
      if (++done % trimsPerStep === 0) yield;
    }
  }

  /** Returns the bytes that it has read. */
  #rewrite({ main, sub, revisions }: ChunkGarbage): number {
    const key = revisionKey(main, sub);
    const stored = this.#backend.view("history", key);
    if (!stored) return 0;
    const bytes = unpackChunk(stored, main, this.#plain);
    const chunk = new ChunkReader().reset(bytes, 0, bytes.length, main, sub);
    let [kept, keptBytes] = [0, 0];
    while (chunk.next()) {
      if (includes(revisions, chunk)) continue;
      // Only a chunk of one change is longer.
      if (bytes.length > chunkBytesMax) return bytes.length;
      // What stays only ever moves down, so this may be in place.
      keptBytes = copyRange(bytes, chunk.entryStart, chunk.keyValueEnd, this.#plain, keptBytes);
      kept++;
    }
    if (kept === 0) this.batch.delete("history", key, stored.length);
    else if (keptBytes < bytes.length) {
      const left = this.#plain.subarray(0, keptBytes);
      const packs = bytes !== stored && isWorthPacking(keptBytes, kept);
      const row = packs ? packChunk(left, main) : left;
      this.batch.put("history", key, row === left ? Buffer.from(left) : row, stored.length);
    }
    return bytes.length;
  }
}

/** A chunk has a few hundred changes at most. */
function includes(revisions: readonly number[], { main, sub }: RevisionBound): boolean {
  for (let at = 0; at < revisions.length; at += 2) {
    if (revisions[at] === main && revisions[at + 1] === sub) return true;
  }
  return false;
}
