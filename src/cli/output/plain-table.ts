// Formats tables without borders, which suits tools such as grep and cut.

import { escapeLine } from "../../base/text/escape-controls.ts";
import type { Colors } from "../terminal/cli-io.ts";

/** The terminal for which tables are formatted, and the time from which they compute ages. */
export interface Screen {
  readonly colors: Colors;
  /** The terminal's width in columns, or undefined if lines need not be truncated. */
  readonly width: number | undefined;
  readonly now: number;
}

/** Formats each row as one line. The last column is truncated to the remainder of `width`. */
export function plainTable(
  columns: readonly string[],
  rawRows: readonly (readonly string[])[],
  options: { readonly colors: Colors; readonly width?: number | undefined },
): string {
  const keepsColors = options.colors.isColorSupported;
  const rows = rawRows.map((row) => row.map((cell) => escapeLine(cell, { keepsColors })));
  const widths = columns.map((column, index) =>
    Math.max(column.length, ...rows.map((row) => visibleLength(row[index] ?? ""))),
  );
  const before = widths.slice(0, -1).reduce((sum, width) => sum + width + 2, 0);
  const left = Math.max(12, (options.width ?? Number.POSITIVE_INFINITY) - before);
  const line = (cells: readonly string[]) =>
    cells
      .map((cell, index) => {
        const isLast = index === columns.length - 1;
        if (isLast) return visibleLength(cell) > left ? `${cell.slice(0, left - 3)}...` : cell;
        return cell + " ".repeat(Math.max(0, (widths[index] ?? 0) - visibleLength(cell)) + 2);
      })
      .join("")
      .trimEnd();
  return [options.colors.bold(line(columns)), ...rows.map(line), ""].join("\n");
}

function visibleLength(text: string): number {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours begin with one.
  return text.replace(/\u001b\[\d+m/g, "").length;
}
