// Reads committed entries back from the segments of an open WAL, in order and in bounded pages.
//
// A segment may also hold entries that a later leader replaced, and they precede their
// replacements. A reader that moves forward cannot recognize them from the file alone, so the
// caller supplies the committed term of each index. Raft guarantees that an index and a term
// identify one entry, so a record that matches both is the right one.

import { join } from "node:path";
import { FieldReader } from "../../base/encoding/varint.ts";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import { WalCorruptError } from "./errors.ts";
import { RecordType, type SegmentName, segmentFileName, type WalEntry } from "./format.ts";
import { decodeEntry } from "./record-decoder.ts";
import { SegmentReader } from "./segment-reader.ts";

/**
 * Target size of a page. Reading one takes at least one event loop turn, so it must exceed what
 * clients write in a turn, or the reader would never catch up.
 */
const pageBytes = 4 * 1024 * 1024;
/** Limits the time for which a page of small entries blocks the event loop. */
const maxPageEntries = 16_384;

/** The live state of the WAL that is being read. */
export interface EntrySource {
  readonly disk: Disk;
  readonly folder: string;
  readonly segments: readonly SegmentName[];
  /** The durable length of the last segment. */
  tailBytes(): number;
}

interface OpenSegment {
  readonly sequence: number;
  readonly path: string;
  readonly file: DiskFile;
  readonly records: SegmentReader;
}

export class EntryReader {
  readonly #source: EntrySource;
  readonly #fields = new FieldReader(Buffer.alloc(0));
  #segment: OpenSegment | undefined;
  /** The index at which the last page ended. A read from any other index searches again. */
  #next = 0;

  constructor(source: EntrySource) {
    this.#source = source;
  }

  /**
   * Returns one page of the durable entries from `first` to `last`. The page has at least one entry
   * and no gaps. Rejects if an entry is damaged or was released. Calls, including `close`, must not
   * overlap.
   */
  async read(
    first: number,
    last: number,
    termOf: (index: number) => number | undefined,
  ): Promise<WalEntry[]> {
    let segment = this.#segment;
    const oldest = this.#source.segments[0] as SegmentName;
    if (segment === undefined || first !== this.#next || segment.sequence < oldest.sequence) {
      // When this segment was created, the log ended before `first`. The entry is therefore in this
      // segment or a later one.
      const name = this.#source.segments.findLast(({ firstIndex }) => firstIndex <= first);
      if (name === undefined) throw new Error(`entry ${first} is no longer in the WAL`);
      segment = await this.#open(name, undefined);
    }
    const entries: WalEntry[] = [];
    let next = first;
    this.#next = 0;
    for (let bytes = 0; next <= last && bytes < pageBytes && entries.length < maxPageEntries; ) {
      if (!(await segment.records.next())) {
        segment = await this.#advance(segment, next);
      } else if (segment.records.type === RecordType.entry) {
        const { source, dataStart, dataEnd } = segment.records;
        // The entry's data is a view of the reader's window, which is never overwritten.
        const record = decodeEntry(this.#fields.reset(source, dataStart, dataEnd));
        if (typeof record === "string") continue;
        const { term, index, type, data } = record;
        if (index !== next || term !== termOf(next)) continue;
        entries.push({ term, index, type, data });
        bytes += data.length;
        next++;
      }
    }
    this.#next = next;
    return entries;
  }

  async close(): Promise<void> {
    const segment = this.#segment;
    this.#segment = undefined;
    await segment?.file.close();
  }

  /**
   * Continues after the last record that was read, either in newly appended data or in the next
   * segment.
   */
  async #advance(segment: OpenSegment, wanted: number): Promise<OpenSegment> {
    const { sequence, path, file, records } = segment;
    const { stop } = records;
    if (stop.kind === "broken") throw new WalCorruptError(path, records.offset, stop.text);
    const following = this.#source.segments.find((name) => name.sequence === sequence + 1);
    const sizeBytes = await this.#sizeOf(sequence, file);
    if (stop.kind === "end" && sizeBytes > records.sizeBytes) {
      records.sizeBytes = sizeBytes;
      return segment;
    }
    if (following === undefined) {
      throw new WalCorruptError(
        path,
        records.offset,
        `expected entry ${wanted}, found the end of the log`,
      );
    }
    // The checksum continues across segments, so it reveals any record that was skipped here.
    return this.#open(following, records.crc);
  }

  async #open({ sequence, firstIndex }: SegmentName, crc: number | undefined) {
    await this.close();
    const path = join(this.#source.folder, segmentFileName(sequence, firstIndex));
    const file = await this.#source.disk.open(path, "read");
    const records = new SegmentReader(file, 0, crc, pageBytes);
    this.#segment = { sequence, path, file, records };
    records.sizeBytes = await this.#sizeOf(sequence, file);
    return this.#segment;
  }

  /**
   * Returns how much of a segment to read. For the last one that is only the durable part, because
   * a write may be in flight after it.
   */
  async #sizeOf(sequence: number, file: DiskFile): Promise<number> {
    const isTail = sequence === this.#source.segments.at(-1)?.sequence;
    return isTail ? this.#source.tailBytes() : file.size();
  }
}
