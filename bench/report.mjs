// Formats measurements as Markdown tables. A measurement is { row, server, value }. Each
// round adds one per row and server, and the tables show the medians.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";

export function median(numbers) {
  const sorted = numbers.filter((number) => Number.isFinite(number)).sort((a, b) => a - b);
  if (sorted.length === 0) return Number.NaN;
  const middle = Math.floor(sorted.length / 2);
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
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

/** Formats Portal's value divided by etcd's, such as "4.10 x" or "0.24 x". */
export function formatRatio(portal, etcd) {
  const ratio = portal / etcd;
  return Number.isFinite(ratio) ? `${ratio.toFixed(2)} x` : "-";
}

function medianOf(measurements, row, server, pick) {
  return median(
    measurements
      .filter((measurement) => measurement.row === row && measurement.server === server)
      .map((measurement) => pick(measurement.value)),
  );
}

export function table(headings, rows) {
  const line = (cells) => `| ${cells.join(" | ")} |`;
  return [
    line(headings),
    line(headings.map((_, index) => (index === 0 ? "---" : "---:"))),
    ...rows.map(line),
  ].join("\n");
}

/**
 * Returns the table of rates. `other` is the `server` name of the measurements that Portal is
 * compared with.
 */
export function rateTable(rows, measurements, other = "etcd") {
  const fields = ["rate", "p50Ms", "p99Ms", "cpuMicros"];
  const headings = [
    "",
    "goal",
    `${other} /s`,
    "Portal /s",
    "ratio",
    `${other} p50 / p99 ms`,
    "Portal p50 / p99 ms",
    `${other} CPU µs`,
    "Portal CPU µs",
    "ratio",
  ];
  const lines = rows.map((row) => {
    const [theirs, portal] = [other, "portal"].map((server) =>
      Object.fromEntries(
        fields.map((field) => [
          field,
          medianOf(measurements, row.id, server, (value) => value[field]),
        ]),
      ),
    );
    return [
      row.title,
      row.goal,
      formatNumber(theirs.rate),
      formatNumber(portal.rate),
      formatRatio(portal.rate, theirs.rate),
      `${formatNumber(theirs.p50Ms)} / ${formatNumber(theirs.p99Ms)}`,
      `${formatNumber(portal.p50Ms)} / ${formatNumber(portal.p99Ms)}`,
      formatNumber(theirs.cpuMicros),
      formatNumber(portal.cpuMicros),
      formatRatio(portal.cpuMicros, theirs.cpuMicros),
    ];
  });
  return table(headings, lines);
}

export function valueTable(rows, measurements) {
  const lines = rows.map((row) => {
    const read = (server) => {
      const pick = (name) => (value) => (row.split ? value[name] : value);
      const total = medianOf(measurements, row.id, server, pick("total"));
      if (!Number.isFinite(total)) return [total, "-"];
      if (!row.split) return [total, `${formatNumber(total)} ${row.unit}`];
      const own = formatNumber(medianOf(measurements, row.id, server, pick("anonymous")));
      const file = formatNumber(medianOf(measurements, row.id, server, pick("file")));
      return [total, `${formatNumber(total)} ${row.unit} (${own} own, ${file} file)`];
    };
    const [etcdValue, etcdText] = read("etcd");
    const [portalValue, portalText] = read("portal");
    return [row.title, row.goal, etcdText, portalText, formatRatio(portalValue, etcdValue)];
  });
  return table(["", "goal", "etcd", "Portal", "ratio"], lines);
}

/**
 * Replaces the text between the markers of `command` in `file`, and keeps the surrounding prose. A
 * file without those markers is overwritten.
 */
export function writeTables(file, tables, command = "npm run bench") {
  const begin = `<!-- tables: written by ${command} -->`;
  const end = "<!-- end of tables -->";
  let text = `# Measurements\n\n${begin}\n${end}\n`;
  try {
    const existing = readFileSync(file, "utf8");
    if (existing.includes(begin)) text = existing;
  } catch {
    // The file does not exist before the first run.
  }
  const from = text.indexOf(begin) + begin.length;
  const after = text.slice(text.indexOf(end, from));
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${text.slice(0, from)}\n\n${tables}\n\n${after}`);
}
