// Compares two values line by line. The time taken and the size of the result are bounded for any
// input. The page loads this module on demand.

import { diffArrays } from "diff";
import type { ValueView } from "../../api.ts";
import { visibleText } from "../lib/visible-text.ts";
import { expandedJson } from "./edited-text.ts";
import { hexText } from "./value-text.ts";

/** Beyond either limit, all lines from the first difference to the last count as replaced. */
const searchLimits = { maxEditLength: 2_000, timeout: 1_000 };
const contextLines = 3;
const maxRows = 1_000;
/** Maximum number of rows for one run of removed or added lines. */
const maxRunRows = 200;
const maxChangedLength = 1_000;
const maxUnchangedLength = 200;

export type DiffRow =
  | {
      readonly kind: "same" | "removed" | "added";
      /** The number of the line in the old value if it was removed, and otherwise in the new one. */
      readonly line: number;
      /** The line's text. The middle part is where it differs from its counterpart, if it has one. */
      readonly parts: readonly [string, string, string];
    }
  | { readonly kind: "gap"; readonly lines: number; readonly of: "same" | "removed" | "added" };

export interface Diff {
  readonly rows: readonly DiffRow[];
  readonly removed: number;
  readonly added: number;
  /** True if the values differ too much for the search, so unchanged lines may be listed too. */
  readonly isCoarse: boolean;
  /** True if further changes follow the last row. */
  readonly isCut: boolean;
}

/** Unchanged lines, and the changed lines that follow them. */
interface Block {
  same: readonly string[];
  removed: readonly string[];
  added: readonly string[];
}

export function diffValues(before: ValueView, after: ValueView): Diff {
  const [oldText, newText] = comparableTexts(before, after);
  const { blocks, isCoarse } = findBlocks(linesOf(oldText), linesOf(newText));
  const rows: DiffRow[] = [];
  let [oldLine, newLine, removed, added, isCut] = [1, 1, 0, 0, false];
  for (const [index, block] of blocks.entries()) {
    const isChanged = block.removed.length + block.added.length > 0;
    const changeAt = block.same.length;
    if (rows.length >= maxRows) isCut ||= isChanged;
    else {
      rows.push(
        ...contextRows(block.same, newLine, index > 0, isChanged),
        ...changedRows("removed", block.removed, block.added, oldLine + changeAt),
        ...changedRows("added", block.added, block.removed, newLine + changeAt),
      );
    }
    oldLine += changeAt + block.removed.length;
    newLine += changeAt + block.added.length;
    removed += block.removed.length;
    added += block.added.length;
  }
  return { rows: removed + added === 0 ? [] : rows, removed, added, isCoarse, isCut };
}

/** Compares compact JSON in its indented form, and binary data as a hex dump. */
function comparableTexts(before: ValueView, after: ValueView): readonly [string, string] {
  if (!("text" in before && "text" in after)) {
    const dump = (value: ValueView) => (value.bytes === 0 ? "" : `${hexText(value, Infinity)}\n`);
    return [dump(before), dump(after)];
  }
  const [oldJson, newJson] = [expandedJson(before), expandedJson(after)];
  if (oldJson === undefined || newJson === undefined) return [before.text, after.text];
  // The byte order mark and the trailing white space are put back, because they may differ too.
  const wrap = (json: string, text: string) =>
    (text.startsWith("\ufeff") ? "\ufeff" : "") + json + text.slice(text.trimEnd().length);
  return [wrap(oldJson, before.text), wrap(newJson, after.text)];
}

/** Splits text into lines that keep their endings, so that a changed ending is a difference. */
function linesOf(text: string): string[] {
  return text.match(/[^\n]*\n|[^\n]+/g) ?? [];
}

function findBlocks(before: string[], after: string[]) {
  const { head, tail } = commonEnds(before, after);
  const changes = diffArrays(before, after, searchLimits);
  if (!changes) {
    const middle = (lines: string[]) => lines.slice(head, lines.length - tail);
    const blocks: Block[] = [
      { same: before.slice(0, head), removed: middle(before), added: middle(after) },
      { same: before.slice(before.length - tail), removed: [], added: [] },
    ];
    return { blocks, isCoarse: true };
  }
  const blocks: Block[] = [];
  for (const { added, removed, value } of changes) {
    const part = added ? "added" : removed ? "removed" : "same";
    if (part === "same" || blocks.length === 0) blocks.push({ same: [], removed: [], added: [] });
    const block = blocks.at(-1) as Block;
    block[part] = block[part].concat(value);
  }
  return { blocks, isCoarse: false };
}

/** Returns the rows of unchanged lines, omitting those that are not near a change. */
function contextRows(
  lines: readonly string[],
  firstLine: number,
  followsChange: boolean,
  precedesChange: boolean,
): DiffRow[] {
  const rowsOf = (from: number, to: number) =>
    lines.slice(from, to).map((text, index): DiffRow => {
      const parts = [clip(withoutEnding(text), maxUnchangedLength), "", ""] as const;
      return { kind: "same", line: firstLine + from + index, parts };
    });
  const gapStart = followsChange ? contextLines : 0;
  const gapEnd = lines.length - (precedesChange ? contextLines : 0);
  if (gapEnd - gapStart < 2) return rowsOf(0, lines.length);
  const gap: DiffRow = { kind: "gap", of: "same", lines: gapEnd - gapStart };
  return [...rowsOf(0, gapStart), gap, ...rowsOf(gapEnd, lines.length)];
}

function changedRows(
  kind: "removed" | "added",
  lines: readonly string[],
  counterparts: readonly string[],
  firstLine: number,
): DiffRow[] {
  const rows = lines.slice(0, maxRunRows).map((text, index): DiffRow => {
    return { kind, line: firstLine + index, parts: splitLine(text, counterparts[index]) };
  });
  const omitted = lines.length - rows.length;
  return omitted === 0 ? rows : [...rows, { kind: "gap", of: kind, lines: omitted }];
}

/** Splits a line around the part that differs from `other`, and shortens the parts around it. */
function splitLine(line: string, other: string | undefined): readonly [string, string, string] {
  if (other === undefined) return [clip(withoutEnding(line), maxChangedLength), "", ""];
  let { head, tail } = commonEnds(line, other);
  // A surrogate pair must stay in one part.
  if (/[\ud800-\udbff]/.test(line.charAt(head - 1))) head--;
  if (/[\udc00-\udfff]/.test(line.charAt(line.length - tail))) tail--;
  const start = line.slice(Math.max(0, head - maxUnchangedLength), head);
  const changed = line.slice(head, line.length - tail);
  return [
    (head > maxUnchangedLength ? "…" : "") + visibleText(start),
    clip(changed, maxChangedLength).replaceAll("\r", "⟨CR⟩").replaceAll("\n", "⟨LF⟩"),
    clip(withoutEnding(line.slice(line.length - tail)), maxUnchangedLength),
  ];
}

/** Counts the equal items at the start and at the end of two sequences. The two never overlap. */
function commonEnds(a: ArrayLike<string>, b: ArrayLike<string>) {
  const shortest = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shortest && a[head] === b[head]) head++;
  while (head + tail < shortest && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail++;
  return { head, tail };
}

function withoutEnding(line: string): string {
  return line.replace(/\r?\n$/, "");
}

function clip(text: string, maxLength: number): string {
  return visibleText(text.slice(0, maxLength)) + (text.length > maxLength ? "…" : "");
}
