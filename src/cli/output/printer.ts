// Renders views in the output format that the user has selected.

import { escapeControls } from "../../base/text/escape-controls.ts";
import { goJson } from "./go-json.ts";
import type { Output, Style, TableStyle, View } from "./view.ts";

export const outputFormats = ["simple", "json", "fields", "table"] as const;
export type OutputFormat = (typeof outputFormats)[number];

export type Printer = (view: View) => Output;

/** Loads the table library only for the format that needs it. */
export async function createPrinter(format: OutputFormat, style: Style): Promise<Printer> {
  if (format === "json") return (view) => `${goJson(view.json(style))}\n`;
  if (format !== "table") return (view) => (view[format] ?? view.simple)(style);
  const { default: Table } = await import("cli-table3");
  const { colors } = style;
  const escapeCell = (cell: unknown) =>
    escapeControls(String(cell), { keepsColors: colors.isColorSupported }).replaceAll("\t", "\\t");
  const draw: TableStyle["draw"] = (columns, rows, firstNumber = columns.length) => {
    const table = new Table({
      head: columns.map((column) => colors.bold(column)),
      colAligns: columns.map((_, index) => (index < firstNumber ? "left" : "right")),
      style: { head: [], border: colors.isColorSupported ? ["dim"] : [], compact: true },
    });
    for (const row of rows) table.push(row.map(escapeCell));
    return `${table.toString()}\n`;
  };
  return (view) => view.table?.({ ...style, draw }) ?? view.simple(style);
}
