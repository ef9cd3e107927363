// Collects the samples of a section in the shape that results-file.mjs describes, and formats them.
import { formatNumber, formatRatio, table } from "./report.mjs";
import { exceedsBeyondSpread, isUnsteady, summarize, summarizeRatio } from "./spread.mjs";

/** The heading of each figure. Lower is better, except for `rate` and `amount`. */
export const units = {
  amount: "",
  value: "",
  worst: "worst",
  rate: "per second",
  callMicros: "call, µs",
  p50Ms: "p50, ms",
  p99Ms: "p99, ms",
  p999Ms: "p99.9, ms",
  cpuMicros: "CPU, µs",
  mainMicros: "main thread, µs",
  memoryMiB: "own memory, MiB",
  residentMiB: "resident memory, MiB",
  diskKilobytes: "disk writes, kB",
  writeP99Ms: "p99, ms",
  cores: "cores",
  peakMiB: "own memory, MiB",
  diskGb: "disk, GB",
  failedCalls: "failed calls",
  slowestCallMs: "slowest call, ms",
  longestSilenceMs: "watch silence, ms",
  lostLeases: "lost leases",
};

/** Adds a sample, which is a number or an object of figures. Returns a line for the log. */
export function addSample(rows, role, row, sample) {
  const texts = [];
  rows[row] ??= {};
  for (const [figure, value] of Object.entries(
    typeof sample === "number" ? { value: sample } : sample,
  )) {
    // Go has no main thread that does the work.
    if (typeof value !== "number" || (figure === "mainMicros" && role === "peer")) continue;
    rows[row][figure] ??= {};
    rows[row][figure][role] ??= [];
    rows[row][figure][role].push(Number(value.toPrecision(4)));
    texts.push(`${figure}=${formatNumber(value)}`);
  }
  return `${row}: ${texts.join(" ")}`;
}

/** Returns { row, figure, samples } for each figure of each row. */
export function listFigures(rows) {
  return Object.entries(rows).flatMap(([row, figures]) =>
    Object.entries(figures).map(([figure, samples]) => ({ row, figure, samples })),
  );
}

/** Returns the figures in which Portal is worse than the other commit beyond the spread. */
export function findRegressions(rows) {
  return listFigures(rows).filter(({ figure, samples: { portal, commit } }) => {
    if (figure === "worst") return false;
    const isHigherBetter = figure === "rate" || figure === "amount";
    return isHigherBetter
      ? exceedsBeyondSpread(commit, portal)
      : exceedsBeyondSpread(portal, commit);
  });
}

/** Formats entries of `listFigures` as a table, with every server and every spread. */
export function formatFigures(figures, servers) {
  const roles = Object.keys(servers);
  const others = servers.portal ? roles.filter((role) => role !== "portal") : [];
  const lines = figures.map(({ row, figure, samples }) => {
    const ratios = others.map((role) =>
      figure === "worst" ? undefined : summarizeRatio(samples.portal, samples[role]),
    );
    const isJudged = !ratios.some(Boolean);
    const values = roles.map((role) => formatValues(figure, samples[role], { isJudged }));
    return [row, units[figure] ?? figure, ...values, ...ratios.map(formatRatios)];
  });
  const ratioHeadings = others.map((role) => `Ratio to ${servers[role]}`);
  return table(["Row", "Figure", ...Object.values(servers), ...ratioHeadings], lines);
}

/** Formats one server's samples, such as "12.5 (11.9–13.1)". With `isJudged`, it marks a wide spread. */
export function formatValues(figure, samples, { isJudged = true } = {}) {
  if (!samples) return "";
  if (figure === "worst") return formatValue(Math.max(...samples));
  return formatSummary(summarize(samples), formatValue, isJudged);
}

export function formatValue(number) {
  return formatNumber(number).replace(/\.0+$/, "");
}

/** Formats the result of `summarizeRatio`, such as "1.52 (1.10–1.61) †". */
export function formatRatios(summary) {
  return summary ? formatSummary(summary, (ratio) => formatRatio(ratio, 1), true) : "";
}

function formatSummary(summary, format, isJudged) {
  const { median, low, high } = summary;
  if (low === undefined) return format(median);
  const mark = isJudged && isUnsteady(summary) ? " †" : "";
  return `${format(median)} (${format(low)}–${format(high)})${mark}`;
}
