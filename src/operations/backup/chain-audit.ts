// Decides whether the cluster still has the data of a chain.
//
// A chain is *confirmed* if a majority had the data of its full backup and of each increment. No
// repair and no replacement of a member can invalidate that, because both copy a majority's data.
// Only a loss of committed entries can, and every such loss starts a new Raft term. A confirmation
// therefore holds for one term. Increments record it, so that it outlasts this process.
//
// Any other chain is merged and hashed as a whole. That includes the chains of earlier releases. If
// no majority can be reached, the comparison is repeated with the members that can. That is how a
// command with one reachable member notices the repair of that member, whenever it took place.

import { systemDisk } from "../../io/disk/disk.ts";
import { type Chain, endRevision } from "./chain.ts";
import { forEachChange, type Sample, withDatabase } from "./full-backup.ts";
import type { Source, Verdict } from "./majority.ts";
import { type Destination, withStagedFile } from "./save-backup.ts";
import { compareHistory, hashSnapshot } from "./snapshot-hash.ts";
import { mergeStored, sizesOf } from "./stored-backups.ts";

/** Undecided comparisons are paced to read about 1 MB/s. A file counts for its requests too. */
const pacedBytesPerMs = 1_000;
const fileOverheadBytes = 50_000;
const unpacedBytes = 10_000_000;
/** A cluster that shares none of this many last revisions with a chain counts as another one. */
const maxLostRevisions = 1_000;

export class ChainAudit {
  /** True while a member has other data than the current chain, and no majority has decided. */
  isDisputed = false;
  readonly #scratch: Destination;
  #confirmed: string | undefined;
  #nextMs = 0;

  constructor(scratch: Destination) {
    this.#scratch = scratch;
  }

  isConfirmed({ full, increments }: Chain, term: number): boolean {
    const last = increments.at(-1);
    if (this.#confirmed === `${(last ?? full).sha256} ${term}`) return true;
    if (last) return last.end.isConfirmed === true && last.end.term === term;
    return full.memberIds.length <= 1 && full.term === term;
  }

  get isDue(): boolean {
    return performance.now() >= this.#nextMs;
  }

  endPause(): void {
    this.#nextMs = 0;
  }

  /** Records the verdict on a whole chain, or the lack of one for a single member's full backup. */
  record(chain: Chain, term: number | undefined, verdict: Verdict | undefined): void {
    const { full, increments } = chain;
    const isUndecided = verdict?.kind === "undecided";
    const bytes = sizesOf(chain).totalBytes + increments.length * fileOverheadBytes;
    this.#nextMs = isUndecided ? performance.now() + (bytes - unpacedBytes) / pacedBytesPerMs : 0;
    this.isDisputed = isUndecided && verdict.isDisputed;
    if (verdict?.kind === "confirmed")
      this.#confirmed = `${(increments.at(-1) ?? full).sha256} ${term}`;
  }

  /** The members are asked before the chain is read, because a compaction may pass its end. */
  compare(source: Source, chain: Chain): Promise<Verdict> {
    return compareHistory(source, {
      revision: endRevision(chain),
      sizeBytes: sizesOf(chain).totalBytes,
      expected: (compacted) =>
        this.#withMerged(chain, (path) => hashSnapshot(systemDisk, path, compacted)),
    });
  }

  /**
   * Reports whether the member has one of the chain's last puts. A cluster that has lost its latest
   * writes has, whereas one that was founded again with the same ID has not.
   */
  async isRelated({ client }: Source, chain: Chain): Promise<boolean> {
    const end = endRevision(chain);
    // The samples get sparser with their distance from the end.
    const samples = new Map<number, Sample>();
    await this.#withMerged(chain, (path) =>
      withDatabase(systemDisk, path, (file) =>
        forEachChange(file, Math.max(0, end - maxLostRevisions), ({ key, at, kv, row }) => {
          if (at.isTombstone || key === "") return;
          const value = Buffer.from(row.subarray(kv.valueStart, kv.valueEnd));
          const sample = { revision: at.main, key: Buffer.from(key, "latin1"), value };
          samples.set(Math.floor(4 * Math.log2(end + 1 - at.main)), sample);
        }),
      ),
    );
    for (const { key, revision, value } of samples.values()) {
      const found = await client.get(key, { revision }).catch(() => client.get(key));
      if (found?.modRevision === revision && value?.equals(found.value)) return true;
    }
    return false;
  }

  #withMerged<Result>(chain: Chain, use: (path: string) => Promise<Result>): Promise<Result> {
    const { storage } = this.#scratch;
    return withStagedFile(this.#scratch, async (path) => {
      const request = { chain, revision: endRevision(chain), path };
      await mergeStored({ of: async () => storage }, request, () => storage.stage(path));
      return use(path);
    });
  }
}
