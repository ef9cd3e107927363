// Formats CPU and memory usage as sparklines. Periods without measurements are blank.

import { humanBytes } from "../../base/text/human-bytes.ts";
import type { UsageSpan } from "../../scheduler/model/records.ts";
import type { UsageView } from "../../scheduler/transfer/api.ts";
import { plainTable } from "../output/plain-table.ts";
import type { Screen } from "./describe.ts";

const barCharacters = "▁▂▃▄▅▆▇█";
/** Width of a sparkline, chosen so that the whole row fits in 80 columns. */
const sparklineWidth = 40;

export function usageText(usage: UsageView, span: UsageSpan, screen: Screen): string {
  const missing = usage.missing
    .map((agent) => `Agent "${agent}" did not respond, so its usage is not included.\n`)
    .join("");
  if (usage.cpuUsed.every((value) => value === null)) {
    return (
      missing || `Nothing was measured during the last ${span}; agents measure every 10 seconds.\n`
    );
  }
  const rows = [
    ["cores", ...cellsOf(usage.cpuUsed, (cores) => cores.toFixed(2))],
    ["memory", ...cellsOf(usage.memoryBytes, (bytes) => humanBytes(Math.round(bytes)))],
  ];
  return (
    plainTable(["", `LAST ${span.toUpperCase()}`, "LAST", "MEAN", "MAX"], rows, screen) + missing
  );
}

function cellsOf(values: readonly (number | null)[], format: (value: number) => string): string[] {
  const known = values.filter((value) => value !== null);
  const max = Math.max(...known);
  const mean = known.reduce((sum, value) => sum + value, 0) / known.length;
  const edge = (column: number) => Math.round((column * values.length) / sparklineWidth);
  const bars = Array.from({ length: sparklineWidth }, (_, column) => {
    const part = values.slice(edge(column), edge(column + 1)).filter((value) => value !== null);
    return part.length === 0
      ? " "
      : barCharacters[Math.round((Math.max(...part) / (max || 1)) * (barCharacters.length - 1))];
  });
  return [bars.join(""), ...[known.at(-1) ?? 0, mean, max].map(format)];
}
