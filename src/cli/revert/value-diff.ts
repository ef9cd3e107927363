// Formats the difference between two values as the hunks of a unified diff.

import { structuredPatch } from "diff";
import { asBuffer, equalBytes } from "../../base/bytes.ts";
import { isText, previewOfChange } from "../../operations/revert/value-preview.ts";

/** Beyond this many changed lines, the search would take too long. */
const maxEditLength = 2_000;

/** The lines are not escaped. A missing value is passed as an empty one. */
export function diffLines(before: Uint8Array, after: Uint8Array): string[] {
  if (equalBytes(before, after)) return ["(same value)"];
  if (!isText(before) || !isText(after)) return [previewOfChange(before, after)];
  // Most values lack a final line feed, which the diff would otherwise point out every time.
  const [oldText, newText] = [`${asBuffer(before)}\n`, `${asBuffer(after)}\n`];
  const whole = (sign: string, text: string) =>
    text === "\n"
      ? []
      : text
          .split("\n")
          .slice(0, -1)
          .map((line) => sign + line);
  const patch =
    before.length > 0 && after.length > 0
      ? structuredPatch("", "", oldText, newText, "", "", { context: 3, maxEditLength })
      : undefined;
  if (!patch) return [...whole("-", oldText), ...whole("+", newText)];
  return patch.hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines }) =>
    oldStart === 1 ? lines : [`@@ -${oldStart},${oldLines} +${newStart},${newLines} @@`, ...lines],
  );
}
