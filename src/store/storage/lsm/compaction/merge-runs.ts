// Merges runs of a table into one, in new files. It knows nothing of the database but a folder, and so runs on any
// thread. A large segment that no other run reaches into is kept as it is: history, which grows at its end, is
// written a few times however large it gets, and is often compacted before the second.

import type { Disk } from "../../../../io/disk/disk.ts";
import { FileWriter } from "../format/file-writer.ts";
import { SegmentWriter } from "../format/sstable-writer.ts";
import { filesOf, type Run, type Segment, segmentOf, sumOf } from "../format/version.ts";
import { MergedRows } from "../read/merging-iterator.ts";
import { OpenFiles } from "../read/open-files.ts";
import { compareKeys, RunCursor } from "../read/run-cursor.ts";
import type { Tuning } from "../tuning.ts";

export interface MergeInput {
  /** Neighbours, newest first. */
  readonly runs: readonly Run[];
  /** No older run is left, so tombstones have nothing to hide any more. */
  readonly isOldest: boolean;
}

export interface MergeJob {
  readonly folder: string;
  /** New files are called NUMBER-0, NUMBER-1 ... */
  readonly number: number;
  readonly inputs: readonly MergeInput[];
  readonly tuning: Tuning;
}

export interface MergeDependencies {
  readonly disk: Pick<Disk, "open">;
  /** Called after less than a millisecond of work on `bytes`; rejects to end the job. */
  rest(bytes: number): Promise<void>;
  freeBytes(folder: string): number | Promise<number>;
}

const segmentsWanted = 128;
/** A file stays for one of its segments when the others take no more of it than this. */
const maxDeadShare = 1 / 32;
/** Enough for the log's next segment and some flushes. */
const maxSpareBytes = 128 * 1024 * 1024;
const sliceBytes = 128 * 1024;
const guideCacheBytes = 1024 * 1024;
/** What a row costs beside its bytes, in bytes that take as long. */
const rowWeightBytes = 100;

/** Resolves to the segments for each input, durable but for their names. What a failure leaves is the caller's to remove. */
export async function mergeRuns(
  job: MergeJob,
  dependencies: MergeDependencies,
): Promise<Segment[][]> {
  const merge = new Merge(job, dependencies);
  try {
    const outputs: Segment[][] = [];
    for (const input of job.inputs) outputs.push(await merge.run(input));
    return outputs;
  } finally {
    await merge.close();
  }
}

/** At most. */
export function bytesToCopy({ inputs, tuning }: MergeJob): number {
  let bytes = 0;
  for (const input of inputs) {
    const segments = input.runs.toReversed().flatMap((run) => run.segments);
    const areApart = segments.every(
      ({ firstKey }, at) =>
        at === 0 || compareKeys((segments[at - 1] as Segment).lastKey, firstKey) < 0,
    );
    for (const one of segments)
      if (!areApart || !isWorthKeeping(one, input, tuning)) bytes += one.bytes;
  }
  return bytes;
}

function isWorthKeeping(segment: Segment, input: MergeInput, tuning: Tuning): boolean {
  if (segment.bytes < segment.fileBytes * (1 - maxDeadShare)) return false;
  if (input.isOldest && segment.tombstones > 0) return false;
  const { segmentBytes, segmentRows } = tuning;
  // The more there is, the larger its files have to be to stay few.
  const wantedBytes = Math.min(segmentBytes / 3, sumOf(input.runs, "bytes") / segmentsWanted);
  return (
    segment.bytes >= Math.max(segmentBytes / 32, wantedBytes) || 3 * segment.rows >= segmentRows
  );
}

export class Merge {
  readonly #job: MergeJob;
  readonly #rest: MergeDependencies["rest"];
  readonly #files: OpenFiles;
  readonly #file: FileWriter;
  readonly #writer: SegmentWriter;
  readonly #freeBytes: MergeDependencies["freeBytes"];
  #spareBytes: number | undefined;
  #filesWritten = 0;

  constructor(job: MergeJob, { disk, rest, freeBytes }: MergeDependencies) {
    const { folder, tuning } = job;
    this.#job = job;
    this.#rest = rest;
    this.#freeBytes = freeBytes;
    this.#files = new OpenFiles({ folder, guideCacheBytes, rowCacheBytes: 0 }, disk);
    this.#file = new FileWriter(folder, disk);
    this.#writer = new SegmentWriter(this.#file, tuning.blockBytes);
    this.#file.begin(`${job.number}-0`);
  }

  async run(input: MergeInput): Promise<Segment[]> {
    await this.#files.open(filesOf(input.runs));
    const rows = new MergedRows(1);
    for (const [age, { segments }] of input.runs.entries()) {
      const cursor = new RunCursor(this.#files);
      cursor.age = age;
      if (cursor.begin(segments, 1, undefined)) rows.add(cursor);
    }
    const output: Segment[] = [];
    for (let row = rows.row; row !== undefined; row = rows.row) {
      if (
        row.isAtSegmentEdge &&
        isWorthKeeping(row.segment, input, this.#job.tuning) &&
        rows.isSegmentAlone()
      ) {
        await this.#endFile(output);
        output.push(row.segment);
        rows.nextSegment();
        continue;
      }
      await this.#rest(this.#copySlice(rows, input.isOldest));
      if (this.#file.isFull) await this.#requireRoom();
      if (this.#isFileDone) await this.#endFile(output);
      else if (this.#file.isFull) await this.#file.drain();
    }
    await this.#endFile(output);
    return output;
  }

  async close(): Promise<void> {
    await this.#file.abandon();
    await this.#files.close();
  }

  /** It gives up before writes of clients find the disk full. The little room of a disk that is nearly so, it may use to make more. */
  async #requireRoom(): Promise<void> {
    const freeBytes = await this.#freeBytes(this.#job.folder);
    this.#spareBytes ??= Math.min(maxSpareBytes, freeBytes / 4);
    if (freeBytes >= this.#spareBytes) return;
    throw Object.assign(new Error("merging would fill the disk"), { code: "ENOSPC" });
  }

  /** One row or more, up to where a segment begins. Returns their weight. */
  #copySlice(rows: MergedRows, isOldest: boolean): number {
    let bytes = 0;
    let row = rows.row;
    while (row !== undefined && bytes < sliceBytes) {
      if (!(isOldest && row.isTombstone)) this.#writer.add(row);
      bytes += row.keyLength + row.valueEnd - row.valueStart + rowWeightBytes;
      rows.next();
      row = rows.row;
      if (row?.isAtSegmentEdge || this.#isFileDone) break;
    }
    return bytes;
  }

  get #isFileDone(): boolean {
    const { segmentBytes, segmentRows } = this.#job.tuning;
    return this.#writer.rows >= segmentRows || this.#file.offset >= segmentBytes;
  }

  async #endFile(output: Segment[]): Promise<void> {
    if (this.#writer.rows === 0) return;
    output.push(segmentOf(this.#writer.finish(), this.#file.offset));
    await (await this.#file.finish()).close();
    this.#file.begin(`${this.#job.number}-${++this.#filesWritten}`);
  }
}
