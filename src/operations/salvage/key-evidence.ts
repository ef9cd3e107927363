// Decides which changes are live at the base's revision.
//
// A change is a fact that any source can supply, so the difficulty is to prove that nothing replaced
// it. The `current` table says so directly. Where that is lost, the key's last readable put is live
// if the sources together cover every later position. A source covers the positions up to its end
// if its `current` names the put or its `versions` lacks it, and otherwise up to the next hole in
// its `history`. Compaction removes a change only after the version that it replaced. Compacted
// history therefore counts only in a source that still holds the put.

import { createHash } from "node:crypto";
import { assert } from "../../base/assert.ts";
import { latin1, latin1Bytes } from "../../base/bytes.ts";
import { afterRow, rowNameOf } from "../../store/mvcc/tables/folded-keys.ts";
import { KeyCounts } from "../../store/mvcc/tables/key-counts.ts";
import { type KeyMeta, mainOfKey, subOfKey } from "../../store/mvcc/tables/row-codec.ts";
import { VersionsTable, versionsKey } from "../../store/mvcc/tables/versions-table.ts";
import type { Backend } from "../../store/storage/backend.ts";
import { KeyValue } from "../../wire/generated/kv.ts";
import { alignChanges } from "./compare-sources.ts";
import { isPlaceholder, lostKey, lostValue } from "./draft.ts";
import { loggedValues } from "./logged-values.ts";
import type { PooledLog } from "./pooled-log.ts";
import { type Change, changeOf, positionOf, Source } from "./source.ts";
import { commonSpans, endless, type Span, Spans } from "./spans.ts";
import { type RowEdit, rowsOf, writeRows } from "./workspace.ts";

type Copies = readonly (Change | undefined)[];

export class KeyEvidence {
  readonly #base: Source;
  readonly #sources: readonly Source[];
  /** The sources at the base's revision. */
  readonly #twins: readonly Source[];
  /**
   * Its `history` maps positions to the KeyValues that stand in for lost changes. Its `current` maps
   * the hash of a key whose row is lost to the position of the key's last change.
   */
  readonly #scratch: Backend;

  constructor(base: Source, sources: readonly Source[], scratch: Backend) {
    this.#base = base;
    this.#scratch = scratch;
    // A source that may be compacted beyond the base's revision proves nothing by what it lacks.
    this.#sources = [...new Set([base, ...sources])].map((one) =>
      one === base || (one.end !== endless && one.compacted <= base.revision)
        ? one
        : new Source({ ...one.options, valuesUpTo: one.revision }, one.backend),
    );
    this.#twins = this.#sources.filter(
      (one) => one.end === base.end && one.options.valuesUpTo === undefined,
    );
    assert(this.#twins[0] === base, "the base is the first source, so its copies come first");
  }

  /** Returns the whole retained history, if one source has it or the others fill its holes. */
  wholeHistory(): { readonly owner: Source; readonly changes: Iterable<Change> } | undefined {
    const base = this.#base;
    const whole = this.#twins.find(
      (one) => one.holes.list.length === 0 && one.compacted <= base.compacted,
    );
    if (whole) return { owner: whole, changes: whole.changes() };
    const lacking = this.#lacking((one) => Math.max(one.compacted, base.compacted));
    if (commonSpans([lacking, base.holes]).list.length > 0) return undefined;
    return { owner: base, changes: this.#filledHistory() };
  }

  /**
   * Resolves to the live changes, with placeholders for those that are missing. Once they have been
   * read, `lostKeys` has the spans that may hold further keys.
   */
  async liveChanges(log: PooledLog, lostKeys: Spans): Promise<Iterable<Change>> {
    await writeRows(this.#scratch, "history", this.#standIns(log));
    const lostRows = commonSpans(this.#twins.map((one) => one.lost("current")));
    if (lostRows.list.length > 0) await writeRows(this.#scratch, "current", this.#lastChanges());
    return this.#liveChanges(lostRows, lostKeys);
  }

  *#filledHistory(): Generator<Change> {
    for (const [change, copies] of this.#changes())
      if (copies[0] || this.#base.holes.has(change.position)) yield change;
  }

  *#liveChanges(lostRows: Spans, lostKeys: Spans): Generator<Change> {
    let liveKeys = 0;
    for (const [change, copies] of this.#changes()) {
      const { key, main, sub } = change;
      const isLive = key !== "" && change.value !== undefined && this.#isLive(change, copies);
      if (isLive) {
        liveKeys++;
        yield change;
      } else if (isLive === undefined) {
        const meta = { main, create: main, version: 1, lease: 0n };
        yield changeOf(main, sub, encodeKeyValue(key, meta, lostKey), false);
      }
    }
    const counted = this.#twins.find((one) => one.gaps("counts").length === 0);
    if (counted && new KeyCounts(counted.backend).total === liveKeys) return;
    if (this.#lacking(() => -1).list.length === 0) return;
    // A row's name stands for all the long keys that start with it.
    for (const [start, end] of lostRows.list)
      lostKeys.add([start, rowNameOf(end) === end ? end : (afterRow(rowNameOf(end)) ?? endless)]);
  }

  /** Returns the positions that no source covers, if each counts only after some revision. */
  #lacking(after: (source: Source) => number): Spans {
    const sets = this.#sources.map(
      (one) => new Spans([...one.holes.list, ["", positionOf(after(one) + 1)], [one.end, endless]]),
    );
    return commonSpans([...sets, new Spans([[positionOf(1), this.#base.end]])]);
  }

  /** Yields each known change up to the base's revision, with its copy in each source. */
  *#changes(): Generator<[Change, Copies]> {
    const streams = [...this.#sources.map((one) => one.changes()), storedChanges(this.#scratch)];
    for (const copies of alignChanges(streams)) {
      const change = (copies.find((one) => one && !isPlaceholder(one.value)) ??
        copies.at(-1)) as Change;
      if (change.main > this.#base.revision) return;
      yield [change, copies];
    }
  }

  /** Yields a placeholder for each version that is named but lost, and then the log's values. */
  *#standIns(log: PooledLog): Generator<RowEdit> {
    const lacking = this.#lacking(() => -1);
    if (lacking.list.length === 0) return;
    const isLost = ({ main, sub }: KeyMeta) => lacking.has(positionOf(main, sub));
    const rowOf = (key: string, meta: KeyMeta, value: Uint8Array): RowEdit => [
      positionOf(meta.main, meta.sub),
      encodeKeyValue(key, meta, value),
    ];
    for (const source of this.#sources) {
      if (source.options.valuesUpTo !== undefined) continue;
      for (const [key, meta] of source.liveKeys())
        if (isLost(meta)) yield rowOf(key, meta, lostValue);
    }
    for (const found of loggedValues(this.#base, log, isLost)) yield rowOf(...found);
  }

  *#lastChanges(): Generator<RowEdit> {
    for (const [{ key, position }] of this.#changes())
      if (key !== "" && this.#livePosition(key) === undefined)
        yield [latin1(hashOf(key)), latin1Bytes(position)];
  }

  #livePosition(key: string): string | undefined {
    let position: string | undefined;
    for (const source of this.#twins) position ??= source.livePosition(key);
    return position;
  }

  /** Returns undefined if the put is the key's last known change, but may have been replaced. */
  #isLive(put: Change, copies: Copies): boolean | undefined {
    const { key, position } = put;
    const named = this.#livePosition(key);
    if (named !== undefined) return named === position;
    if (this.#scratch.get("current", hashOf(key))?.toString("latin1") !== position) return false;
    const isCompacted = this.#sources.some((one, i) => one.covers(position) && !copies[i]);
    if (isCompacted) return false;
    for (let reached = positionOf(put.main, put.sub + 1); reached < this.#base.end; ) {
      const ends = this.#sources.map((one) => unchangedUntil(one, put, reached));
      const next = ends.sort().at(-1) as string;
      if (next <= reached) return undefined;
      reached = next;
    }
    return true;
  }
}

/** Given that nothing before `from` replaced the put, returns how far the source extends the proof. */
function unchangedUntil(source: Source, { key, position }: Change, from: string): string {
  if (source.livePosition(key) === position) return source.end;
  const mayBeCompacted =
    from < positionOf(source.compacted + 1) ||
    (source.end === endless && !source.isCompactionKnown);
  if (mayBeCompacted && !source.covers(position)) return from;
  const bound = (main: number) => latin1(versionsKey(rowNameOf(key), main, 0));
  const rows: Span = [bound(0), bound(Number.MAX_SAFE_INTEGER)];
  if (!source.gaps("versions").some((gap) => gap.spans.overlaps(rows))) {
    const last = new VersionsTable(source.backend).at(key, Number.MAX_SAFE_INTEGER - 1);
    if (!last || positionOf(last.main, last.sub) < position) return source.end;
  }
  const hole = source.holes.next(from);
  return hole < source.end ? hole : source.end;
}

function* storedChanges(scratch: Backend): Generator<Change> {
  for (const [position, keyValue] of rowsOf(scratch, "history")) {
    const key = latin1Bytes(position);
    yield changeOf(mainOfKey(key), subOfKey(key), keyValue, false);
  }
}

function encodeKeyValue(
  key: string,
  { main, create, version, lease }: Pick<KeyMeta, "main" | "create" | "version" | "lease">,
  value: Uint8Array,
): Buffer {
  const numbers = { createRevision: create, modRevision: main, version, lease };
  return Buffer.from(KeyValue.encode({ key: latin1Bytes(key), value, ...numbers }).finish());
}

/** A key can be too long to name a row. */
function hashOf(key: string): Buffer {
  return createHash("sha256").update(key, "latin1").digest();
}
