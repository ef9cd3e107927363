// Keeps the stored chunk digests (tables/chunk-digests.ts) in step with an MVCC compaction. It has
// one page open at a time and reads only committed pages. A pass must therefore visit chunks in
// revision order and end with `commit`.

import type { Backend } from "../../storage/backend.ts";
import {
  type ChunkSize,
  type Digest,
  DigestPage,
  deleteDigests,
  deletePage,
  maxPageChunks,
  type PageSummary,
  readSummaries,
} from "../tables/chunk-digests.ts";
import { byRevision } from "../tables/garbage-list.ts";
import type { Location } from "../tables/row-codec.ts";
import type { RemovalBatcher, Work } from "./removal-batcher.ts";

export class DigestWriter {
  readonly #backend: Backend;
  readonly #removal: RemovalBatcher;
  #page: DigestPage | undefined;

  constructor(backend: Backend, removal: RemovalBatcher) {
    this.#backend = backend;
    this.#removal = removal;
  }

  /** Adds the chunk that ends with the change `last`. It must follow all chunks that have a digest. */
  add(last: Location, digest: Digest, size: ChunkSize): void {
    this.#page ??= new DigestPage();
    this.#page.add(last, digest, size);
    if (this.#page.chunks === maxPageChunks) this.#endPage();
  }

  /** Opens the page that covers a change, if there is one. The caller may edit it until the next call. */
  pageOf(change: Location): DigestPage | undefined {
    if (this.#page && byRevision(change, this.#page) > 0) this.#endPage();
    this.#page ??= DigestPage.read(this.#backend, change);
    return this.#page;
  }

  *commit(): Work {
    this.#endPage();
    yield this.#removal.take();
  }

  *deleteAll(): Work {
    const removal = this.#removal;
    for (let start = deleteDigests(this.#backend, removal.batch); start; ) {
      yield removal.isFull ? removal.take() : undefined;
      start = deleteDigests(this.#backend, removal.batch, start);
    }
  }

  /**
   * Merges neighboring pages that fit in one, because every hash reads all summaries. The last
   * changes stay in the batcher.
   */
  *mergePages(): Work {
    let group: PageSummary[] = [];
    let chunks = 0;
    for (const summaries of readSummaries(this.#backend)) {
      for (const summary of summaries) {
        if (chunks + summary.chunks > maxPageChunks) {
          if (group.length > 1) yield* this.#merge(group);
          [group, chunks] = [[], 0];
        }
        group.push(summary);
        chunks += summary.chunks;
      }
      yield;
    }
    if (group.length > 1) yield* this.#merge(group);
  }

  *#merge(group: readonly PageSummary[]): Work {
    const removal = this.#removal;
    const page = new DigestPage();
    for (const summary of group) {
      page.addStored(this.#backend, summary);
      if (summary !== group.at(-1)) deletePage(removal.batch, summary);
      if (removal.charge(1, 0)) yield;
    }
    page.write(removal.batch);
    if (removal.isFull) yield removal.take();
  }

  #endPage(): void {
    this.#page?.write(this.#removal.batch);
    this.#page = undefined;
  }
}
