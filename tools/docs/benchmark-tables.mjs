// Generates the tables of benchmark results. Each replaces the table that directly follows a line
// `<!-- results: NAME -->`. A section that has never been published contributes no rows.
import { table } from "../../bench/support/report.mjs";
import { formatRatios, formatValue, formatValues, units } from "../../bench/support/results.mjs";
import { summarize, summarizeRatio } from "../../bench/support/spread.mjs";

/** Returns a page's text with current tables. Throws if a published section lacks a row of a layout. */
export function fillTables(text, layouts, results) {
  return text.replace(/^(<!-- results: (\S+) -->\n)(?:\|.*\n)*/gm, (_, marker, name) => {
    const format = { runs: formatRuns, inspection: formatInspection }[name];
    if (!format && !layouts[name]) throw new Error(`benchmark-layouts.mjs has no table "${name}"`);
    return `${marker}${format ? format(results) : formatComparison(layouts[name], results)}\n`;
  });
}

function formatComparison(layout, results) {
  const { heading, section, figures, peer = "etcd", hasRatios = true, names = units } = layout;
  const rows =
    layout.rows ?? Object.keys(results[section]?.rows ?? {}).map((row) => [row, section]);
  const hasRatio = (figure) => hasRatios && figure !== "worst";
  const headings = (figures ?? ["value"]).flatMap((figure) => [
    ...[peer, "Portal"].map((server) => `${server} ${names[figure]}`.trim()),
    ...(hasRatio(figure) ? ["Ratio"] : []),
  ]);
  const formatRow = ([label, source, row = label, ownFigure = "value"]) => {
    const found = results[source].rows[row];
    if (!found) throw new Error(`the results of ${source} have no row "${row}"`);
    const cells = (figure) => formatCells(figure, found[figure] ?? {}, hasRatio(figure));
    return [label, ...(figures ?? [ownFigure]).flatMap(cells)];
  };
  return table([heading, ...headings], rows.filter(([, source]) => results[source]).map(formatRow));
}

function formatCells(figure, { peer, portal }, hasRatio) {
  const ratio = hasRatio && summarizeRatio(portal, peer);
  const format = (samples) =>
    ratio ? formatValue(summarize(samples).median) : formatValues(figure, samples);
  return [format(peer), format(portal), ...(hasRatio ? [formatRatios(ratio)] : [])];
}

function formatInspection({ overhead, audit }) {
  const cell = (section, row) => {
    const { portal, peer, commit, ratio } = section.rows[row]?.cpuMicros ?? {};
    return formatRatios(ratio ?? summarizeRatio(portal, peer ?? commit));
  };
  return table(
    [
      "Ratio of CPU time",
      "[Counting the load](reference/load.md)",
      "[The audit log](reference/audit-log.md)",
    ],
    Object.keys(overhead.rows).map((row) => [row, cell(overhead, row), cell(audit, row)]),
  );
}

/** Lists the sections by machine. Those without samples are listed apart from the others. */
function formatRuns(results) {
  const runs = new Map();
  for (const [name, { machine, commit, isSummary }] of Object.entries(results)) {
    const origin = `${machine.join("; ")} | ${isSummary ? "Not recorded" : `Of \`${commit}\``}`;
    runs.set(origin, [...(runs.get(origin) ?? []), name]);
  }
  const lines = Array.from(runs, ([origin, names]) => `| ${names.join(", ")} | ${origin} |`);
  return ["| Sections | Machine | Samples |", "|---|---|---|", ...lines].join("\n");
}
