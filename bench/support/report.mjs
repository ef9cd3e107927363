// Statistics and Markdown formatting for all benchmarks.
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

export function median(numbers) {
  const sorted = numbers.filter((number) => Number.isFinite(number)).sort((a, b) => a - b);
  if (sorted.length === 0) return Number.NaN;
  const middle = Math.floor(sorted.length / 2);
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

export function p99(numbers) {
  return quantile(numbers, 0.99);
}

export function quantile(numbers, share) {
  return Float64Array.from(numbers).sort()[Math.ceil(numbers.length * share) - 1] ?? Number.NaN;
}

/** Formats a number with three significant digits: 48612.3 as "48,600", and 0.1334 as "0.133". */
export function formatNumber(number) {
  if (!Number.isFinite(number)) return "-";
  if (number === 0) return "0";
  const digits = Math.max(0, 2 - Math.floor(Math.log10(Math.abs(number))));
  const rounded = Number(number.toPrecision(3));
  return rounded.toLocaleString("en-US", {
    minimumFractionDigits: Math.min(digits, 3),
    maximumFractionDigits: Math.min(digits, 3),
  });
}

/** Formats Portal's value divided by etcd's, such as "4.10" or "0.004". */
export function formatRatio(portal, etcd) {
  const ratio = portal / etcd;
  return Number.isFinite(ratio) ? ratio.toFixed(ratio < 0.1 ? 3 : 2) : "-";
}

export function table(headings, rows) {
  const line = (cells) => `| ${cells.join(" | ")} |`;
  return [line(headings), `|---|${"--:|".repeat(headings.length - 1)}`, ...rows.map(line)].join(
    "\n",
  );
}

export function writeTables(file, tables) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${tables}\n`);
}
